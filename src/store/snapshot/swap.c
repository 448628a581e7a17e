/* SPDX-License-Identifier: MIT */
#include "store/snapshot/swap.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/report.h"
#include "base/thread.h"
#include "disk/file.h"
#include "disk/pace.h"
#include "disk/space.h"
#include "store/sqlite/holes.h"
#include "store/sqlite/shm.h"
#include "store/sqlite/vfs.h"
#include "store/tables/schema.h"

enum { RETRY_US = 200 * 1000 };

/* A scrub has a connection of its own. A rename would replace a symbolic link, or hide a loss. */
bool swap_is_possible(struct store *s, uint64_t snapshot_bytes)
{
    struct stat st;
    return !s->options.replica && store_applied_index(s) == 0 && !s->scrub &&
           lstat(s->path, &st) == 0 && S_ISREG(st.st_mode) && !shm_file_is_lost(s->path, false) &&
           space_allows_snapshot(disk_space(s->path), snapshot_bytes + SPACE_MIB);
}

/* ---- The staged file. It needs no journal, since nothing reads it before it is complete ---- */

static int copy_pages(struct sql *to, const char *snapshot_path)
{
    struct sql from;
    int status = sql_open(&from, snapshot_path, SQLITE_OPEN_READONLY);
    if (status < 0)
        return status;
    sqlite3_backup *backup = sqlite3_backup_init(to->db, "main", from.db, "main");
    int rc = backup ? sqlite3_backup_step(backup, -1) : sqlite3_extended_errcode(to->db);
    int end = sqlite3_backup_finish(backup);
    sql_close(&from);
    if (rc != SQLITE_DONE)
        return sql_errno(rc);
    return end == SQLITE_OK ? 0 : sql_errno(end);
}

int swap_copy(const char *snapshot_path, const char *path, const struct pace *pace)
{
    struct sql to;
    int fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int status = sql_open(&to, path, SQLITE_OPEN_READWRITE);
    if (status == 0) {
        vfs_set_pace(to.db, pace);
        if (holes_need_small_extents(fd))
            vfs_set_small_extents(to.db, fd);
        status = sql_exec(&to, "PRAGMA journal_mode=OFF");
        if (status == 0)
            status = copy_pages(&to, snapshot_path);
        sql_close(&to);
    }
    close(fd);
    return status;
}

/* Does all that opening it would write. SQLite syncs each of these transactions. */
static int adopt(const struct store *s, const char *staged)
{
    struct sql sql;
    int status = sql_open(&sql, staged, SQLITE_OPEN_READWRITE);
    if (status < 0)
        return status;
    status = sql_exec(&sql, "PRAGMA journal_mode=OFF; PRAGMA synchronous=FULL;" SCHEMA_MOST_PAGES);
    if (status == 0)
        status = schema_claim(&sql, s->options.incarnation);
    if (status == 0)
        status = sql_exec(&sql, "PRAGMA journal_mode=WAL");
    sql_close(&sql);
    return status;
}

/* ---- The connections ---- */

static void disconnect(struct store *s)
{
    paths_forget(s); /* they are in the writer's temporary tables */
    readers_disconnect(s->readers);
    checkpoint_disconnect(s->checkpoint);
    /* The last connection would delete the write-ahead log. */
    sqlite3_db_config(s->writer.db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    sql_close(&s->writer);
    s->wal_pages = 0;
}

/* Nothing works without the writer's, so this waits for the disk to recover. Queries fail. */
static void reconnect(struct store *s)
{
    uint64_t reported_us = 0;
    for (;;) {
        int status = store_reconnect_writer(s);
        if (status == 0)
            status = checkpoint_reconnect(s->checkpoint);
        if (status == 0)
            status = readers_reconnect(s->readers);
        if (status == 0)
            return;
        readers_refuse(s->readers);
        if (report_is_due(&reported_us))
            report_error("%s: cannot be opened: %s. Check this node's disk; retrying", s->path,
                         strerror(-status));
        clock_sleep_us(RETRY_US);
    }
}

static int put_in_place(struct store *s, const char *staged)
{
    struct stat st;
    if (stat(staged, &st) < 0)
        return -errno;
    readers_hold(s->readers);
    int status = checkpoint_truncate(s->checkpoint);
    if (status < 0)
        return status;
    disconnect(s);
    s->swapped_inode = st.st_ino;
    status = rename(staged, s->path) < 0 ? -errno : 0;
    reconnect(s);
    return status;
}

int swap_store(struct store *s, const char *snapshot_path)
{
    debug_assert_locked(&s->writer_lock);
    char staged[PATH_MAX];
    file_join(s->options.dir, STORE_STAGED, staged);
    int status = swap_copy(snapshot_path, staged, &pace_steady);
    if (status == 0)
        status = adopt(s, staged);
    if (status == 0)
        status = put_in_place(s, staged);
    if (status < 0)
        unlink(staged);
    return status;
}
