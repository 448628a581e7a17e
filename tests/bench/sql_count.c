/* SPDX-License-Identifier: MIT */
/*
 * sql_count.c - counts the SQL statements that a daemon runs on store.db, for counts.py.
 *
 * A library for LD_PRELOAD. The count is 8 bytes in the file $SQL_COUNT_FILE, which must exist.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static int on_statement(unsigned event, void *count, void *statement, void *text)
{
    (void)event;
    (void)statement;
    (void)text;
    atomic_fetch_add((_Atomic(uint64_t) *)count, 1);
    return 0;
}

static int on_connection(sqlite3 *db, char **error, const void *api)
{
    (void)error;
    (void)api;
    const char *path = sqlite3_db_filename(db, "main"), *count_path = getenv("SQL_COUNT_FILE");
    if (!path || !strstr(path, "/store.db") || !count_path)
        return SQLITE_OK;
    int fd = open(count_path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return SQLITE_CANTOPEN;
    void *count = mmap(NULL, sizeof(uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (count == MAP_FAILED)
        return SQLITE_NOMEM;
    return sqlite3_trace_v2(db, SQLITE_TRACE_STMT, on_statement, count);
}

/* The daemon's first call of this comes after it has configured SQLite. */
sqlite3_vfs *sqlite3_vfs_find(const char *name)
{
    sqlite3_vfs *(*find)(const char *) = dlsym(RTLD_NEXT, "sqlite3_vfs_find");
    static atomic_flag registered = ATOMIC_FLAG_INIT;
    if (!atomic_flag_test_and_set(&registered))
        sqlite3_auto_extension((void (*)(void))on_connection);
    return find(name);
}
