/* SPDX-License-Identifier: MIT */
#include "feed_fixture.h"

#include <inttypes.h>
#include <stdio.h>

#include "store/snapshot/install.h"
#include "store/tables/old_levels.h"

struct feed feed;

/* ---- The two stores ---- */

static void on_changes(void *told, const struct store_change *changes, uint32_t count)
{
    array_append(&((struct told *)told)->changes, changes, count * sizeof(*changes));
}

static void on_end(void *told, const struct store_rewrite_end *end)
{
    buf_ref(end->value);
    array_append(&((struct told *)told)->ends, end, sizeof(*end));
}

static void on_volume(void *told, const struct store_volume_change *change)
{
    (void)told;
    assert_true(change->index <= store_applied_index(store));
    buf_ref(change->record);
    array_append(&feed.records, change, sizeof(*change));
}

static void on_credentials(void *told)
{
    (void)told;
    feed.credential_changes++;
}

static bool is_open(void *told, uint64_t ino)
{
    return told == &feed.client && ino == feed.open_on_client;
}

static bool has_readers(void *told, uint64_t ino)
{
    (void)told;
    return ino % 2;
}

static struct store *open_store(const char *dir, struct told *told)
{
    bool replica = told == &feed.client;
    const struct store_options options = {.dir = dir,
                                          .incarnation = INCARNATION,
                                          .create = replica,
                                          .replica = replica,
                                          .ctx = told,
                                          .is_open = is_open,
                                          .has_readers = has_readers,
                                          .changes_visible = on_changes,
                                          .rewrite_ended = on_end,
                                          .credentials_changed = replica ? NULL : on_credentials,
                                          .volume_changed = replica ? NULL : on_volume};
    struct store *opened = NULL;
    char why[STORE_WHY_BYTES] = "";
    if (store_open(&options, &opened, why) != 0)
        fail_msg("%s", why);
    return opened;
}

int feed_setup(void **state)
{
    feed = (struct feed){0};
    if (volume_setup(state) || apply_config("members", LEVEL_HIGHEST))
        return -1;
    store_close(store);
    store = open_store(top, &feed.member);
    snprintf(feed.dir, sizeof(feed.dir), "%s/client", top);
    snprintf(feed.copy, sizeof(feed.copy), "%s/copy", top);
    assert_int_equal(mkdir(feed.dir, 0700), 0);
    feed.replica = open_store(feed.dir, &feed.client);
    feed.root = new_volume("v", 0, 0);
    feed.volume = volume_of(feed.root).id;
    assert_int_equal(add_credential("web1", feed.root, true), 0);
    feed.credential = credential_id("web1");
    return 0;
}

static void forget_told(struct told *told)
{
    for (size_t at = 0; at < told->ends.bytes; at += sizeof(struct store_rewrite_end))
        buf_unref(((struct store_rewrite_end *)(told->ends.data + at))->value);
    array_free(&told->changes);
    array_free(&told->ends);
}

void feed_forget(void)
{
    for (size_t at = 0; at < feed.records.bytes; at += sizeof(struct store_volume_change))
        buf_unref(((struct store_volume_change *)(feed.records.data + at))->record);
    array_free(&feed.records);
    forget_told(&feed.member);
    forget_told(&feed.client);
}

int feed_teardown(void **state)
{
    feed_forget();
    store_close(feed.replica);
    return harness_teardown(state);
}

/* ---- Credentials ---- */

int add_credential(const char *name, uint64_t root, bool writes)
{
    char secret[STORE_SECRET_BYTES] = "";
    snprintf(secret, sizeof(secret), "SECRET of %s", name);
    return apply((struct command){.op = COMMAND_ADD_CREDENTIAL,
                                  .ino = root,
                                  .name = name,
                                  .name_bytes = (uint8_t)strlen(name),
                                  .mode = writes,
                                  .data = secret,
                                  .data_bytes = sizeof(secret)});
}

int remove_credential(const char *name)
{
    return apply((struct command){
        .op = COMMAND_REMOVE_CREDENTIAL, .name = name, .name_bytes = (uint8_t)strlen(name)});
}

static void match_name(void *ctx, const struct store_credential *credential)
{
    struct store_credential *sought = ctx;
    if (strcmp(sought->name, credential->name) == 0)
        *sought = *credential;
}

uint64_t credential_id(const char *name)
{
    struct store_credential sought = {0};
    snprintf(sought.name, sizeof(sought.name), "%s", name);
    assert_int_equal(store_list_credentials(store, match_name, &sought), 0);
    return sought.id;
}

/* ---- Feeding ---- */

void feed_install_copy(void)
{
    static const atomic_bool never;
    uint64_t index, installed, term;
    assert_int_equal(store_copy_volume(store, feed.volume, feed.copy, &never, &index), 0);
    assert_int_equal(store_install(feed.replica, feed.copy, &installed, &term), 0);
    assert_int_equal(installed, index);
    assert_int_equal(store_level(feed.replica), LEVEL_FEED);
    feed_forget();
}

struct buf *feed_take_record(void)
{
    for (size_t at = 0; at < feed.records.bytes; at += sizeof(struct store_volume_change)) {
        struct store_volume_change *change = (void *)(feed.records.data + at);
        if (change->volume != feed.volume)
            continue;
        assert_non_null(change->record);
        change->volume = 0;
        return buf_ref(change->record);
    }
    return NULL;
}

/* Each pair of queries must give the same rows. `m` is the member, and ?1 the volume's root. No
 * replica has the bit of store_attr.has_parts. */
void check_replica(void)
{
#define ROOTED(column) "iif(" column "=?1, 1, " column ")"
#define INSIDE         "IN (SELECT ino FROM m.inode WHERE mode>>28&0xffffffff=?2)"
    static const char *const pairs[][2] = {
        {"SELECT * FROM main.inode",
         "SELECT " ROOTED(
             "ino") ", mode&~(1<<60), uid, gid, nlink, size, atime, mtime, ctime, version,"
                    " iif(?1 IN (ino, dotdot), 1, dotdot), head FROM m.inode WHERE ino " INSIDE},
        {"SELECT * FROM main.dentry",
         "SELECT " ROOTED("parent") ", name, ino, cookie FROM m.dentry WHERE parent " INSIDE},
        {"SELECT * FROM main.xattr",
         "SELECT " ROOTED("ino") ", name, hash, value FROM m.xattr WHERE ino " INSIDE
                                 " AND CAST(name AS TEXT) NOT LIKE 'raftfs.%'"},
        {"SELECT ino, n, hash FROM main.content WHERE live",
         "SELECT ino, n, hash FROM m.content WHERE live AND ino " INSIDE},
        {"SELECT id, root, bytes, files, marks, quota_bytes, quota_files, changed FROM main.volume",
         "SELECT id, 1, bytes, files, marks, quota_bytes, quota_files, changed FROM m.volume "
         "WHERE id=?2"},
        {"SELECT (SELECT count(*) FROM main.lock) + (SELECT count(*) FROM main.credential) +"
         " (SELECT count(*) FROM main.expiry) + (SELECT count(*) FROM main.session) +"
         " (SELECT count(*) FROM main.dentry WHERE cookie >= (SELECT next_cookie FROM main.state))",
         "SELECT 0"},
    };
    char text[1024];
    struct sql sql;
    assert_int_equal(store_save(store), 0);
    snprintf(text, sizeof(text), "%s/store.db", feed.dir);
    assert_int_equal(sql_open(&sql, text, SQLITE_OPEN_READONLY), 0);
    snprintf(text, sizeof(text), "ATTACH '%s/store.db' AS m", top);
    assert_int_equal(sql_exec(&sql, text), 0);
    for (size_t i = 0; i < 2 * sizeof(pairs) / sizeof(pairs[0]); i++) {
        sqlite3_stmt *s = NULL;
        snprintf(text, sizeof(text), "%s EXCEPT %s", pairs[i / 2][i % 2], pairs[i / 2][1 - i % 2]);
        assert_int_equal(sqlite3_prepare_v2(sql.db, text, -1, &s, NULL), SQLITE_OK);
        sqlite3_bind_int64(s, 1, (int64_t)feed.root);
        sqlite3_bind_int64(s, 2, feed.volume);
        if (sqlite3_step(s) != SQLITE_DONE)
            fail_msg("at index %" PRIu64 ": %s gives %" PRIu64, store_applied_index(store), text,
                     sql_u64(s, 0));
        sqlite3_finalize(s);
    }
    sql_close(&sql);
}
