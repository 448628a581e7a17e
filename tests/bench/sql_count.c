/* SPDX-License-Identifier: MIT */
/*
 * sql_count.c - counts the SQL that a daemon runs, for counts.py and growth.py.
 *
 * A library for LD_PRELOAD. The file $SQL_COUNT_FILE must exist, and holds a struct counts.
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

struct counts {
    _Atomic(uint64_t) statements; /* on store.db */
    _Atomic(uint64_t) steps;      /* of SQLite's virtual machine, on any database */
};

static int on_statement(unsigned event, void *ctx, void *statement, void *)
{
    struct counts *counts = ctx;
    if (event == SQLITE_TRACE_STMT)
        counts->statements++;
    else
        counts->steps += (uint64_t)sqlite3_stmt_status(statement, SQLITE_STMTSTATUS_VM_STEP, true);
    return 0;
}

static int on_connection(sqlite3 *db, char **error, const void *api)
{
    (void)error;
    (void)api;
    const char *path = sqlite3_db_filename(db, "main"), *count_path = getenv("SQL_COUNT_FILE");
    if (!path || !count_path)
        return SQLITE_OK;
    int fd = open(count_path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return SQLITE_CANTOPEN;
    void *counts = mmap(NULL, sizeof(struct counts), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (counts == MAP_FAILED)
        return SQLITE_NOMEM;
    const unsigned events =
        SQLITE_TRACE_PROFILE | (strstr(path, "/store.db") ? SQLITE_TRACE_STMT : 0);
    return sqlite3_trace_v2(db, events, on_statement, counts);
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
