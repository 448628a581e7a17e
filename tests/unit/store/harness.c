/* SPDX-License-Identifier: MIT */
#include "harness.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/apply/operations.h"
#include "store/scrub.h"
#include "store/snapshot/retention.h"
#include "store/snapshot/snapshot_dir.h"
#include "store/tables/tree.h"

#ifdef __SANITIZE_THREAD__
/*
 * What SQLite allocates for a chunk is just so large that TSan maps its shadow anew, each time,
 * which takes far longer than to clear it.
 */
const char *__tsan_default_options(void);
const char *__tsan_default_options(void)
{
    return "clear_shadow_mmap_threshold=1048576";
}
#endif

enum { SAVE_EVERY = 23 };

/*
 * Recomputing the fingerprint reads the whole store. The plain build does it after every saved
 * command while the store is small. Otherwise it follows a test's first few commands and then one
 * in SAVE_EVERY: the fingerprint is a sum, so a mistake stays in it.
 */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
static const uint64_t small_store_rows = 0;
#else
static const uint64_t small_store_rows = 500;
#endif

static void scrub_a_step(void);

char top[64];
struct store *store;
struct store_result result;
uint64_t open_ino;
static bool counting;
static _Atomic(uint64_t) steps;
struct command_caller root_user = {0}, alice = {.uid = 1000, .gid = 1000},
                      bob = {.uid = 1001, .gid = 1001};

static uint64_t next_seq, next_ino;
static uint64_t hashed_rows; /* by the last recomputation; content counts as a row a KiB */

static bool is_open(void *ctx, uint64_t ino)
{
    (void)ctx;
    return ino == open_ino;
}

void harness_open_options(struct store_options *options, const char *dir, bool create)
{
    *options = (struct store_options){
        .dir = dir, .incarnation = INCARNATION, .create = create, .is_open = is_open};
}

static void open_store(bool create)
{
    struct store_options options;
    char why[STORE_WHY_BYTES] = "";
    harness_open_options(&options, top, create);
    if (store_open(&options, &store, why) != 0)
        fail_msg("%s", why);
}

void harness_reopen(void)
{
    store_close(store);
    open_store(false);
}

int harness_setup(void **state)
{
    (void)state;
    snprintf(top, sizeof(top), "/tmp/raftfs-store-XXXXXX");
    if (!mkdtemp(top))
        return -1;
    next_seq = 1;
    next_ino = 1;
    counting = false;
    sqlite3_reset_auto_extension();
    open_ino = 0;
    open_store(true);
    struct command c = {.op = COMMAND_SESSION, .incarnation = 5, .boot = 1};
    return apply_as_is(&c) == 0 && result.session == 1 ? 0 : -1;
}

void harness_remove_top(void)
{
    char command[128];
    snprintf(command, sizeof(command), "rm -rf %s", top);
    if (system(command) != 0)
        fail_msg("%s stays behind", top);
}

int harness_teardown(void **state)
{
    (void)state;
    store_close(store);
    harness_remove_top();
    return 0;
}

/* As the node does with a lone entry, or with one by itself in a batch. */
static int apply_entry(const struct store_entry *entry)
{
    if (getenv("RAFTFS_TEST_UNSAVED") && store_apply_unsaved(store, entry, 1, &result) == 1)
        return 0;
    return store_apply(store, entry, 1, &result);
}

int apply_bytes(const void *data, uint32_t bytes, enum store_entry_kind kind)
{
    struct store_entry entry = {.index = store_applied_index(store) + 1,
                                .term = 1,
                                .kind = kind,
                                .data = data,
                                .bytes = bytes};
    int error = apply_entry(&entry);
    return error ? error : result.status;
}

int apply_config(const char *members, uint32_t level)
{
    struct store_entry entry = {.index = store_applied_index(store) + 1,
                                .term = 1,
                                .kind = STORE_ENTRY_CONFIG,
                                .data = members,
                                .bytes = (uint32_t)strlen(members),
                                .level = level};
    return apply_entry(&entry);
}

int apply_as_is(const struct command *c)
{
    struct buf *b = command_encode(c);
    assert_non_null(b);
    int status = apply_bytes(b->data, b->bytes, STORE_ENTRY_COMMAND);
    buf_unref(b);
    return status;
}

int apply(struct command c)
{
    c.session = 1;
    c.seq = next_seq++;
    c.lowest_awaited = c.seq;
    c.time_ns = 1000000 * c.seq;
    if (operation_find(c.op)->makes_inode)
        c.ino = ((uint64_t)1 << 32) | next_ino++;
    int status = apply_as_is(&c);
    if (counting)
        return status;
    if (c.seq % SAVE_EVERY == 0 ||
        (store_is_saved(store) && (hashed_rows < small_store_rows || c.seq < SAVE_EVERY)))
        check_fingerprint();
    else if (store_is_saved(store))
        scrub_a_step();
    return status;
}

static struct command named(enum command_op op, uint64_t parent, const char *name,
                            struct command_caller who)
{
    return (struct command){.op = op,
                            .parent = parent,
                            .name = name,
                            .name_bytes = (uint8_t)strlen(name),
                            .caller = who};
}

int do_create(uint64_t parent, const char *name, struct command_caller who, unsigned mode)
{
    struct command c = named(COMMAND_CREATE, parent, name, who);
    c.mode = mode;
    return apply(c);
}

int do_put(uint64_t parent, const char *name, const char *value)
{
    struct command c = named(COMMAND_CREATE, parent, name, root_user);
    c.mode = 0644;
    c.flags = COMMAND_WITH_DATA | COMMAND_TRUNCATE;
    c.data = value;
    c.data_bytes = (uint32_t)strlen(value);
    return apply(c);
}

int do_mkdir(uint64_t parent, const char *name, struct command_caller who, unsigned mode)
{
    struct command c = named(COMMAND_MKDIR, parent, name, who);
    c.mode = mode;
    return apply(c);
}

int do_write(uint64_t ino, uint64_t offset, const void *data, size_t bytes, unsigned flags)
{
    return apply((struct command){.op = COMMAND_WRITE,
                                  .ino = ino,
                                  .offset = offset,
                                  .data = data,
                                  .data_bytes = (uint32_t)bytes,
                                  .flags = (uint16_t)flags});
}

int write_orphan(uint64_t ino, uint64_t offset, bool append, const void *data, size_t bytes,
                 struct store_attr *attr)
{
    const struct command c = {.op = COMMAND_WRITE,
                              .flags = append ? COMMAND_APPEND : 0,
                              .ino = ino,
                              .offset = offset,
                              .data = data,
                              .data_bytes = (uint32_t)bytes};
    return store_orphan_apply(store, &c, attr);
}

int do_unlink(uint64_t parent, const char *name, struct command_caller who)
{
    return apply(named(COMMAND_UNLINK, parent, name, who));
}

int do_rmdir(uint64_t parent, const char *name, struct command_caller who)
{
    return apply(named(COMMAND_RMDIR, parent, name, who));
}

int do_rename(uint64_t parent, const char *name, uint64_t new_parent, const char *new_name,
              unsigned flags, struct command_caller who)
{
    struct command c = named(COMMAND_RENAME, parent, name, who);
    c.new_parent = new_parent;
    c.new_name = new_name;
    c.new_name_bytes = (uint8_t)strlen(new_name);
    c.flags = (uint16_t)flags;
    return apply(c);
}

uint64_t ino_of(uint64_t parent, const char *name)
{
    struct store_attr attr;
    return store_lookup(store, parent, name, strlen(name), &attr) == 0 ? attr.ino : 0;
}

struct store_attr attr_of(uint64_t ino)
{
    struct store_attr attr = {0};
    assert_int_equal(store_getattr(store, ino, &attr), 0);
    return attr;
}

const char *content_of(uint64_t ino)
{
    static char text[4096];
    struct store_attr attr;
    size_t got = 0;
    assert_int_equal(store_read(store, ino, 0, sizeof(text) - 1, text, &got, &attr), 0);
    text[got] = '\0';
    return text;
}

uint64_t fingerprint(void)
{
    struct store_totals totals;
    store_totals(store, &totals);
    return totals.fingerprint;
}

/* ---- The fingerprint, from the tables ---- */

struct table {
    const char *query;
    enum tree_row kind;
    int fields;
    int tail; /* column of the variable part, -1 if there is none */
};

/* Columns in the order in which they are hashed. */
static const struct table tables[] = {
    {"SELECT ino,mode,uid,gid,nlink,size,atime,mtime,ctime,version,dotdot FROM inode",
     TREE_ROW_INODE, 11, -1},
    {"SELECT parent,ino,cookie,name FROM dentry", TREE_ROW_DENTRY, 3, 3},
    {"SELECT ino,n,data FROM chunk", TREE_ROW_CHUNK, 2, 2},
    {"SELECT ino,hash,name FROM xattr", TREE_ROW_XATTR, 2, 2},
    {"SELECT ino,kind,session,owner,first,last,exclusive,pid FROM lock", TREE_ROW_LOCK, 8, -1},
    {"SELECT ino,kind,session,owner,first,last,exclusive,pid,waiting,place,ticket FROM lock_wait",
     TREE_ROW_LOCK_WAIT, 11, -1},
    {"SELECT session,node,number FROM lease", TREE_ROW_LEASE, 3, -1},
    {"SELECT ino,ttl,changed,session,lease FROM expiry", TREE_ROW_EXPIRY, 5, -1},
    {"SELECT ino,place,session,number,since FROM rewrite", TREE_ROW_REWRITE, 5, -1},
    {"SELECT log_index,elapsed FROM tick", TREE_ROW_TICK, 2, -1},
    {"SELECT * FROM downtime", TREE_ROW_DOWNTIME, 4, -1},
    {"SELECT * FROM volume", TREE_ROW_VOLUME, 10, -1},
    {"SELECT * FROM delegation", TREE_ROW_DELEGATION, 6, -1},
    {"SELECT id,volume,writes,secret||name FROM credential", TREE_ROW_CREDENTIAL, 3, 3},
    {"SELECT id,incarnation,boot,lowest FROM session", TREE_ROW_SESSION, 4, -1},
    {"SELECT session,seq,status,ino,data_offset FROM result", TREE_ROW_RESULT, 5, -1},
};

static uint64_t hash_table(struct sql *sql, const struct table *table)
{
    sqlite3_stmt *s = NULL;
    uint64_t sum = 0;
    assert_int_equal(sqlite3_prepare_v2(sql->db, table->query, -1, &s, NULL), SQLITE_OK);
    while (sqlite3_step(s) == SQLITE_ROW) {
        uint64_t fields[12];
        for (int i = 0; i < table->fields; i++)
            fields[i] = sql_u64(s, i);
        const void *tail = table->tail < 0 ? NULL : sqlite3_column_blob(s, table->tail);
        size_t bytes = table->tail < 0 ? 0 : (size_t)sqlite3_column_bytes(s, table->tail);
        sum += tree_row_hash(table->kind, fields, (size_t)table->fields, tail, bytes);
        hashed_rows += 1 + bytes / 1024;
    }
    sqlite3_finalize(s);
    return sum;
}

/*
 * A scrub is always in progress, so commands meet its cursor in every table and between any two
 * rows. It must never find a mismatch.
 */
static void scrub_a_step(void)
{
    static unsigned seed = 1;
    unsigned percent, draw = (unsigned)rand_r(&seed);
    int status = store_scrub_step(store, draw % 2 ? 1 + draw / 2 % 4 : 256, &percent);
    if (status != SCRUB_MORE)
        assert_int_equal(status, 0);
}

void check_fingerprint(void)
{
    char path[128];
    struct sql sql;
    uint64_t sum = 0;
    assert_int_equal(store_save(store), 0);
    snprintf(path, sizeof(path), "%s/store.db", top);
    assert_int_equal(sql_open(&sql, path, SQLITE_OPEN_READONLY), 0);
    hashed_rows = 0;
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++)
        sum += hash_table(&sql, &tables[i]);
    sql_close(&sql);
    assert_int_equal(sum, fingerprint());
    scrub_a_step();
}

static int count_step(void *ctx)
{
    (void)ctx;
    steps++;
    return 0;
}

static int count_steps_of(sqlite3 *db)
{
    sqlite3_progress_handler(db, 1, count_step, NULL);
    return SQLITE_OK;
}

void harness_count_steps(void)
{
    assert_int_equal(sqlite3_auto_extension((void (*)(void))count_steps_of), SQLITE_OK);
    counting = true;
    harness_reopen();
}

uint64_t harness_steps(void)
{
    return steps;
}

int thin_snapshots(const char *dir, bool again)
{
    const struct retention newest = {0};
    static struct snapshot all[SNAPSHOT_MOST_LISTED];
    int count = snapshot_list(dir, all, NULL);
    assert_true(count >= 0);
    return retention_prune(&newest, dir, all, count, again);
}
