/* SPDX-License-Identifier: MIT */
/* The scrub: finds any changed row, raises no false alarm beside writers, holds no checkpoint up.
 */
#include "replica.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "formats/level.h"
#include "store/scrub.h"
#include "store/snapshot/evict.h"
#include "store/snapshot/install.h"
#include "store/sqlite/sql.h"
#include "store/sqlite/vfs.h"
#include "store/tables/schema.h"

#define ROOT STORE_ROOT_INO

enum { FILES = 12, CHUNKS = 20, STEPS = 3000 };

static const atomic_bool never, always = true;
static char data[CHUNKS * STORE_CHUNK_BYTES / 2];

static int step(uint32_t rows)
{
    unsigned percent;
    int status = store_scrub_step(store, rows, &percent);
    assert_in_range(percent, 0, 99);
    return status;
}

static int finish(uint32_t rows)
{
    int status;
    while ((status = step(rows)) == SCRUB_MORE)
        continue;
    return status;
}

static int scrub(void)
{
    store_scrub_cancel(store);
    return finish(3);
}

static struct command set_attribute(uint64_t ino, const char *name, const char *value)
{
    return (struct command){.op = COMMAND_SETXATTR,
                            .ino = ino,
                            .attribute = name,
                            .attribute_bytes = (uint32_t)strlen(name),
                            .data = value,
                            .data_bytes = (uint32_t)strlen(value)};
}

/* Rows in every table, and garbage. */
static int setup(void **state)
{
    (void)state;
    assert_int_equal(replica_setup(FILES, 2000), 0);
    assert_int_equal(apply_config("members", LEVEL_HIGHEST), 0);
    uint64_t ino = ino_of(ROOT, "old0");
    assert_int_equal(apply(set_attribute(ino, "user.a", "value")), 0);
    assert_int_equal(apply(set_attribute(ino, "user.raftfs.ttl", "1h")), 0);
    assert_int_equal(apply((struct command){.op = COMMAND_LOCK, .ino = ino, .size = 9}), 0);
    assert_int_equal(apply((struct command){.op = COMMAND_WRITE,
                                            .flags = COMMAND_TRUNCATE,
                                            .claim = 1,
                                            .ino = ino,
                                            .data = "x",
                                            .data_bytes = 1}),
                     0);
    ino = ino_of(ROOT, "old1");
    assert_int_equal(do_write(ino, 0, data, sizeof(data), 0), 0);
    assert_int_equal(do_write(ino, sizeof(data), data, sizeof(data), 0), 0);
    assert_int_equal(do_unlink(ROOT, "old1", root_user), 0);
    return 0;
}

/* With valid page checksums, as after a lost write. */
static void change_file(const char *path, const char *statement)
{
    struct sql sql;
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READWRITE), 0);
    assert_int_equal(sql_exec(&sql, statement), 0);
    assert_true(sqlite3_total_changes(sql.db) > 0);
    sql_close(&sql);
}

static int scrub_after(const char *statement)
{
    char path[REPLICA_PATH_BYTES], sound[] = "/tmp/raftfs-store-XXXXXX";
    assert_non_null(mkdtemp(sound));
    snprintf(path, sizeof(path), "%s/store.db", top);
    store_close(store);
    replica_copy_store(top, sound);
    change_file(path, statement);
    replica_open(top);
    int status = scrub();
    store_close(store);
    replica_copy_store(sound, top);
    replica_remove_dir(sound);
    replica_open(top);
    return status;
}

static void any_changed_row_is_found(void **state)
{
    (void)state;
    static const char *const changes[] = {
        "UPDATE inode SET head=x'00' WHERE length(head) > 0",
        "UPDATE inode SET mtime=mtime+1 WHERE ino=1",
        "DELETE FROM inode WHERE ino=(SELECT max(ino) FROM inode)",
        "UPDATE dentry SET name=x'41' WHERE name=CAST('kept' AS BLOB)",
        "INSERT INTO dentry VALUES(0, x'41', 1, 999)",
        "UPDATE body SET data=zeroblob(2000) WHERE length(data)=2000",
        "UPDATE body SET hash=0 WHERE length(data)=2000",
        "DELETE FROM body WHERE ino=(SELECT max(ino) FROM body)",
        "DELETE FROM garbage",
        "UPDATE xattr SET value=x'00'",
        "UPDATE xattr SET hash=0",
        "UPDATE expiry SET ttl=1",
        "UPDATE lock SET last=last+1",
        "UPDATE lease SET number=number+1",
        "DELETE FROM rewrite",
        "UPDATE progress SET e=e+1 WHERE slot>0 AND b=0",
        "UPDATE progress SET d=d+1 WHERE slot>0 AND b>0",
        "UPDATE progress SET i=0 WHERE slot=0",
        "UPDATE config SET data=x'00'",
        "UPDATE config SET log_index=log_index-1",
        "UPDATE meta SET format=3",
        "INSERT INTO names VALUES(77, 1, x'41')",
        "UPDATE names SET parent=9223372036854775807 WHERE ino=0; DELETE FROM names WHERE ino<>0",
    };
    assert_int_equal(scrub(), 0);
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
        if (scrub_after(changes[i]) != SCRUB_MISMATCH)
            fail_msg("not found: %s", changes[i]);
    assert_int_equal(scrub(), 0);
}

static void flip_bit(const char *path, uint64_t page)
{
    uint8_t byte;
    off_t at = (off_t)page * VFS_PAGE_BYTES - 100;
    int fd = open(path, O_RDWR);
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    close(fd);
}

/* Whichever tables there are: a new one is covered, or this fails. */
static void a_bad_page_of_any_table_or_index_is_found(void **state)
{
    (void)state;
    struct sql sql;
    struct snapshot snapshot;
    char path[REPLICA_PATH_BYTES + SNAPSHOT_NAME_BYTES], name[32];
    for (int i = 0; i < 400; i++) { /* indexes of several pages, with equal keys */
        snprintf(name, sizeof(name), "expires%d", i);
        assert_int_equal(do_put(ROOT, name, "v"), 0);
        assert_int_equal(apply(set_attribute(result.attr.ino, "user.raftfs.ttl", "1h")), 0);
    }
    assert_int_equal(snapshot_take(store, top, &never, &snapshot), 0);
    snprintf(path, sizeof(path), "%s/%s", top, snapshot.name);
    change_file(path, "DROP TABLE snapshot; INSERT OR IGNORE INTO names SELECT ino, parent, name "
                      "FROM dentry; INSERT INTO garbage SELECT ino, 9, 9 FROM inode; VACUUM");
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READONLY), 0);
    uint64_t pages = sql_page_count(&sql);
    sql_close(&sql);
    assert_int_equal(scrub_snapshot(path, &never), 0);
    for (uint64_t page = 1; page <= pages; page++) {
        flip_bit(path, page);
        if (scrub_snapshot(path, &never) != -EUCLEAN)
            fail_msg("not found: page %ju", (uintmax_t)page);
        flip_bit(path, page);
    }
    assert_int_equal(scrub(), 0);
}

static void change_every_table(uint64_t round)
{
    char name[32];
    snprintf(name, sizeof(name), "round%ju", (uintmax_t)round);
    assert_int_equal(apply_config(name, LEVEL_HIGHEST), 0);
    assert_int_equal(do_put(ROOT, name, "v"), 0);
    uint64_t ino = result.attr.ino;
    assert_int_equal(do_write(ino, 0, data, 3000, 0), 0);
    assert_int_equal(apply(set_attribute(ino, "user.a", "value")), 0);
    assert_int_equal(apply(set_attribute(ino, "user.raftfs.ttl", "1h")), 0);
    for (uint64_t owner = 0; owner < 2; owner++)
        apply((struct command){.op = COMMAND_AWAIT_LOCK,
                               .mode = COMMAND_LOCK_EXCLUSIVE | COMMAND_LOCK_WAITS,
                               .ino = ino,
                               .owner = owner,
                               .ticket = 2 * round + owner});
    while (store_has_garbage(store)) /* completes `names` */
        assert_int_equal(store_reclaim(store), 0);
}

/* False: they were equal. */
static bool swap_page(const char *a, const char *b, uint64_t page)
{
    uint8_t content[2][VFS_PAGE_BYTES];
    const int fds[] = {open(a, O_RDWR), open(b, O_RDWR)};
    off_t at = (off_t)(page - 1) * VFS_PAGE_BYTES;
    for (int i = 0; i < 2; i++)
        assert_int_equal(pread(fds[i], content[i], VFS_PAGE_BYTES, at), VFS_PAGE_BYTES);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(pwrite(fds[i], content[!i], VFS_PAGE_BYTES, at), VFS_PAGE_BYTES);
        close(fds[i]);
    }
    return memcmp(content[0], content[1], VFS_PAGE_BYTES) != 0;
}

/* A row of content that no index has is never read, not even for a snapshot. */
static void check_copy_is_sound(const char *path)
{
    struct sql to;
    char copy[REPLICA_PATH_BYTES + 8];
    snprintf(copy, sizeof(copy), "%s.copy", path);
    assert_int_equal(sql_open(&to, copy, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE), 0);
    assert_int_equal(schema_copy(&to, path, 1, 1), 0);
    sql_close(&to);
    assert_int_equal(scrub_snapshot(copy, &never), 0);
    assert_int_equal(unlink(copy), 0);
}

/* Either way: the page is older than the rest, or the writes of all the rest were lost. */
static void a_lost_write_to_any_table_or_index_is_found(void **state)
{
    (void)state;
    struct sql sql;
    sqlite3_stmt *roots;
    char dirs[2][32] = {"/tmp/raftfs-store-XXXXXX", "/tmp/raftfs-store-XXXXXX"};
    char paths[2][REPLICA_PATH_BYTES];
    for (int i = 0; i < 2; i++) {
        change_every_table(i + 1u);
        assert_non_null(mkdtemp(dirs[i]));
        snprintf(paths[i], sizeof(paths[i]), "%s/store.db", dirs[i]);
        store_close(store);
        replica_copy_store(top, dirs[i]);
        replica_open(top);
        assert_int_equal(scrub_snapshot(paths[i], &never), 0);
    }
    int changed = 0;
    assert_int_equal(sql_open_alone(&sql, paths[1]), 0);
    sqlite3_prepare_v2(sql.db, "SELECT rootpage, name FROM sqlite_schema WHERE rootpage>0", -1,
                       &roots, NULL);
    while (sqlite3_step(roots) == SQLITE_ROW) {
        if (!swap_page(paths[0], paths[1], sql_u64(roots, 0)))
            continue;
        const char *name = (const char *)sqlite3_column_text(roots, 1);
        for (int i = 0; i < 2; i++)
            if (i == 0 && strcmp(name, "body") == 0)
                check_copy_is_sound(paths[i]);
            else if (scrub_snapshot(paths[i], &never) == 0)
                fail_msg("not found: %s in copy %d", name, i);
        changed += swap_page(paths[0], paths[1], sql_u64(roots, 0));
    }
    sqlite3_finalize(roots);
    sql_close(&sql);
    assert_in_range(changed, 18, 100);
    replica_remove_dir(dirs[0]);
    replica_remove_dir(dirs[1]);
}

static void garbage_does_not_count(void **state)
{
    (void)state;
    assert_int_equal(scrub_after("UPDATE body SET data=x'00' WHERE length(data)=65536"), 0);
}

/* The index is rebuilt from other rows than the table has, and the other way round. */
static void a_table_and_its_index_must_agree(void **state)
{
    (void)state;
#define INDEX_WHERE(condition)                                                                   \
    "PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql='CREATE UNIQUE INDEX dentry_order " \
    "ON dentry(parent, cookie, ino)" condition "' WHERE name='dentry_order';"                    \
    "PRAGMA writable_schema=RESET;"
    assert_int_equal(
        scrub_after(INDEX_WHERE(" WHERE cookie<>1") "REINDEX dentry_order;" INDEX_WHERE("")),
        SCRUB_MISMATCH);
    assert_int_equal(scrub_after(INDEX_WHERE(
                         " WHERE cookie<>1") "DELETE FROM dentry WHERE cookie=1;" INDEX_WHERE("")),
                     SCRUB_MISMATCH);
}

static struct command random_command(unsigned *seed, char name[16], uint64_t new_ino)
{
    snprintf(name, 16, "old%d", rand_r(seed) % FILES);
    uint64_t ino = ino_of(ROOT, name), offset = (uint64_t)rand_r(seed) % (2 * sizeof(data));
    struct command named = {.parent = ROOT, .name = name, .name_bytes = (uint8_t)strlen(name)};
    switch (ino ? rand_r(seed) % 8 : -1) {
    case 0:
        named.op = COMMAND_UNLINK;
        return named;
    case 1:
        return set_attribute(ino, offset % 2 ? "user.a" : "user.b", name + offset % 3);
    case 2:
        return set_attribute(ino, "user.raftfs.ttl", offset % 2 ? "1h" : "2h");
    case 3:
        return (struct command){.op = COMMAND_SETATTR,
                                .ino = ino,
                                .set = COMMAND_SET_SIZE,
                                .size = offset % 2 ? offset : offset % 2000};
    case 4:
        return (struct command){.op = COMMAND_FALLOCATE,
                                .ino = ino,
                                .mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                .offset = offset % 100000,
                                .size = offset + 1};
    case -1:
        named.op = COMMAND_CREATE;
        named.ino = new_ino;
        return named;
    default:
        return (struct command){.op = COMMAND_WRITE,
                                .ino = ino,
                                .offset = offset % 3 ? offset : 0,
                                .data = data,
                                .data_bytes = offset % 32 ? 1 + offset % 2000 : sizeof(data)};
    }
}

/* Saved and unsaved changes, and freed garbage, on both sides of the cursor. */
static void changes_between_steps_raise_no_alarm(void **state)
{
    (void)state;
    unsigned seed = 25, scrubs = 0;
    assert_int_equal(
        apply_as_is(&(struct command){.op = COMMAND_SESSION, .incarnation = 6, .boot = 1}), 0);
    uint64_t session = result.session;
    for (uint64_t seq = 1; seq <= STEPS; seq++) {
        char name[16];
        struct command c = random_command(&seed, name, session << 32 | seq);
        c.session = session;
        c.seq = c.lowest_awaited = seq;
        struct buf *b = command_encode(&c);
        struct store_entry entry = {.index = store_applied_index(store) + 1,
                                    .term = 1,
                                    .kind = STORE_ENTRY_COMMAND,
                                    .data = b->data,
                                    .bytes = b->bytes};
        if (store_apply_unsaved(store, &entry, 1, &result) != 1)
            assert_int_equal(store_apply(store, &entry, 1, &result), 0);
        buf_unref(b);
        assert_int_equal(result.status, 0);
        if (seq % 16 == 0)
            assert_int_equal(store_reclaim(store), 0);
        int status = rand_r(&seed) % 3 ? step(1 + (uint32_t)rand_r(&seed) % (seq % 2 ? 6 : 300))
                                       : SCRUB_MORE;
        assert_in_range(status, 0, SCRUB_MORE);
        scrubs += status == 0;
    }
    assert_true(scrubs > 50);
}

static void a_checkpoint_completes_between_steps(void **state)
{
    (void)state;
    store_scrub_cancel(store);
    assert_int_equal(step(3), SCRUB_MORE);
    assert_int_equal(apply_config("others", LEVEL_HIGHEST), 0);
    assert_int_equal(store_sync(store), 0);
    assert_int_equal(store_durable_index(store), store_applied_index(store));
    assert_int_equal(finish(3), 0);
}

static void an_installation_restarts_it(void **state)
{
    (void)state;
    uint64_t index, term;
    store_scrub_cancel(store);
    assert_int_equal(step(3), SCRUB_MORE);
    assert_int_equal(store_install(store, replica.file, &index, &term), 0);
    assert_int_equal(finish(3), 0);
    replica_check_new();
}

static void evicted_content_is_no_corruption(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < 20; i++)
        assert_int_equal(do_write(ino_of(ROOT, "kept"), i * sizeof(data), data, sizeof(data), 0),
                         0);
    assert_int_equal(store_evict(store, 1024 * 1024, 0), 0);
    assert_int_equal(scrub(), -ENOSPC);
}

static void the_old_content_table_is_scrubbed_while_it_is_moved(void **state)
{
    (void)state;
    store_close(store);
    replica_make_old_body(top, "store.db");
    replica_open(top);
    while (store_has_garbage(store)) {
        assert_int_equal(store_reclaim(store), 0);
        assert_in_range(step(64), 0, SCRUB_MORE);
    }
    assert_int_equal(finish(3), 0);
}

static void a_snapshot_file_is_scrubbed(void **state)
{
    (void)state;
    assert_int_equal(scrub_snapshot(replica.file, &never), 0);
    assert_int_equal(scrub_snapshot(replica.file, &always), -ECANCELED);
    replica_make_format_2(replica.dir, replica.snapshot.name);
    assert_int_equal(scrub_snapshot(replica.file, &never), 0);
    change_file(replica.file, "UPDATE inode SET uid=7");
    assert_int_equal(scrub_snapshot(replica.file, &never), SCRUB_MISMATCH);
}

static void an_interrupted_step_ends_early_and_finds_nothing(void **state)
{
    (void)state;
    for (int steps = 0; steps < 4; steps++) {
        for (int i = 0; i < steps; i++)
            assert_int_equal(step(SCRUB_STEP_ROWS), SCRUB_MORE);
        store_scrub_interrupt(store);
        assert_int_equal(finish(SCRUB_STEP_ROWS), -ECANCELED);
        assert_false(store_is_suspect(store));
        store_close(store);
        replica_open(top);
    }
    assert_int_equal(scrub(), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, replica_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(any_changed_row_is_found),
        TEST(a_bad_page_of_any_table_or_index_is_found),
        TEST(a_lost_write_to_any_table_or_index_is_found),
        TEST(garbage_does_not_count),
        TEST(a_table_and_its_index_must_agree),
        TEST(changes_between_steps_raise_no_alarm),
        TEST(a_checkpoint_completes_between_steps),
        TEST(an_installation_restarts_it),
        TEST(an_interrupted_step_ends_early_and_finds_nothing),
        TEST(evicted_content_is_no_corruption),
        TEST(the_old_content_table_is_scrubbed_while_it_is_moved),
        TEST(a_snapshot_file_is_scrubbed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
