/* SPDX-License-Identifier: MIT */
#include "replica.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/sqlite/sql.h"
#include "store/tables/body.h"

#define ROOT STORE_ROOT_INO

struct replica replica;
static char ahead_top[64];

void replica_copy_store(const char *from, const char *to)
{
    char command[2 * REPLICA_PATH_BYTES];
    snprintf(command, sizeof(command), "cp %s/store.db %s/", from, to);
    assert_int_equal(system(command), 0);
}

static int remove_one(const char *path, const struct stat *s, int type, struct FTW *at)
{
    (void)s, (void)type, (void)at;
    return remove(path);
}

/* Without a process of its own: test_crash.c has thousands of directories. */
void replica_remove_dir(const char *dir)
{
    assert_int_equal(nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
}

void replica_make_format_2(const char *dir, const char *name)
{
    char path[2 * REPLICA_PATH_BYTES];
    struct sql sql;
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READWRITE), 0);
    assert_int_equal(sql_exec(&sql,
                              "DROP VIEW chunk; DROP VIEW content; DROP TABLE garbage;"
                              "CREATE VIEW chunk AS SELECT ino, 0 AS n, head AS data FROM inode"
                              " WHERE length(head) > 0 UNION ALL SELECT ino, n, data FROM body;"
                              "UPDATE meta SET format=2"),
                     0);
    sql_close(&sql);
}

void replica_make_old_body(const char *dir, const char *name)
{
    char path[2 * REPLICA_PATH_BYTES];
    struct sql sql;
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READWRITE), 0);
    assert_int_equal(sql_exec(&sql, "BEGIN; DROP VIEW chunk; DROP VIEW content;"
                                    "ALTER TABLE body RENAME TO other;"
                                    "CREATE TABLE body" BODY_COLUMNS " WITHOUT ROWID;"
                                    "INSERT INTO body SELECT * FROM other;"
                                    "DROP TABLE other;" BODY_VIEWS "COMMIT"),
                     0);
    sql_close(&sql);
}

void replica_open(const char *dir)
{
    struct store_options options;
    char why[STORE_WHY_BYTES] = "";
    if (dir != top)
        snprintf(top, sizeof(top), "%s", dir);
    harness_open_options(&options, top, false);
    if (store_open(&options, &store, why) != 0)
        fail_msg("%s", why);
}

void replica_make_empty(void)
{
    struct store_options options;
    char why[STORE_WHY_BYTES] = "", path[REPLICA_PATH_BYTES];
    store_close(store);
    snprintf(path, sizeof(path), "%s/store.db", top);
    assert_int_equal(unlink(path), 0);
    harness_open_options(&options, top, true);
    if (store_open(&options, &store, why) != 0)
        fail_msg("%s", why);
}

static void put_many(const char *prefix, unsigned files, unsigned file_bytes)
{
    char name[32], *value = calloc(1, file_bytes + 1);
    memset(value, prefix[0], file_bytes);
    for (unsigned i = 0; i < files; i++) {
        snprintf(name, sizeof(name), "%s%u", prefix, i);
        assert_int_equal(do_put(ROOT, name, value), 0);
    }
    free(value);
}

static void make_old(unsigned files, unsigned file_bytes)
{
    do_put(ROOT, "gone", "of old");
    replica.gone_ino = result.attr.ino;
    do_put(ROOT, "kept", "before");
    replica.kept_ino = result.attr.ino;
    put_many("old", files, file_bytes);
    replica.old_entries = files + 2;
}

static void set_attribute(uint64_t ino, const char *name, const char *value)
{
    struct command set = {.op = COMMAND_SETXATTR,
                          .ino = ino,
                          .attribute = name,
                          .attribute_bytes = (uint32_t)strlen(name),
                          .data = value,
                          .data_bytes = (uint32_t)strlen(value)};
    assert_int_equal(apply(set), 0);
}

/* What there is from level 1 on, in tables and columns that were there before or not. */
static void add_new_kinds(void)
{
    struct command create_tmpfile = {.op = COMMAND_TMPFILE, .parent = ROOT};
    assert_int_equal(apply_config("members", 1), 0);
    replica.config_index = store_applied_index(store);
    set_attribute(replica.kept_ino, "user.is", "new");
    set_attribute(replica.kept_ino, "user.raftfs.ttl", "1h");
    set_attribute(ino_of(ROOT, "new0"), "user.raftfs.lease", "");
    assert_int_equal(apply(create_tmpfile), 0);
    replica.tmpfile_ino = result.attr.ino;
}

static int make_new(unsigned files, unsigned file_bytes)
{
    static const atomic_bool never;
    struct snapshot found[SNAPSHOT_MOST_LISTED];
    char why[STORE_WHY_BYTES];
    do_unlink(ROOT, "gone", root_user);
    do_put(ROOT, "kept", "after");
    do_unlink(ROOT, "old7", root_user);
    put_many("new", files, file_bytes);
    replica.new_entries = 2 * files;
    add_new_kinds();
    replica.fingerprint = fingerprint();
    snprintf(replica.dir, sizeof(replica.dir), "%s/s", top);
    snapshot_open_dir(replica.dir, found, NULL, why);
    int error = snapshot_take(store, replica.dir, &never, &replica.snapshot);
    snprintf(replica.file, sizeof(replica.file), "%s/%s", replica.dir, replica.snapshot.name);
    return error;
}

int replica_setup(unsigned files, unsigned file_bytes)
{
    char behind_top[] = "/tmp/raftfs-store-XXXXXX";
    if (harness_setup(NULL) || !mkdtemp(behind_top))
        return -1;
    make_old(files, file_bytes);
    store_close(store);
    replica_copy_store(top, behind_top);
    replica_open(top);
    int error = make_new(files, file_bytes);
    store_close(store);
    memcpy(ahead_top, top, sizeof(top));
    replica_open(behind_top);
    return error;
}

int replica_teardown(void **state)
{
    replica_remove_dir(ahead_top);
    return harness_teardown(state);
}

void replica_check_new(void)
{
    assert_int_equal(store_applied_index(store), replica.snapshot.index);
    assert_int_equal(store_applied_term(store), replica.snapshot.term);
    assert_int_equal(fingerprint(), replica.fingerprint);
    assert_int_equal(store_level(store), 1);
    check_fingerprint();
    assert_int_equal(ino_of(ROOT, "gone"), 0);
    assert_string_equal(content_of(replica.kept_ino), "after");
    struct buf *value;
    assert_int_equal(store_getxattr(store, replica.kept_ino, "user.is", &value), 0);
    assert_memory_equal(value->data, "new", 3);
    buf_unref(value);
    assert_int_equal(attr_of(replica.tmpfile_ino).nlink, 0);
}
