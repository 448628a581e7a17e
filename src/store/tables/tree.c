/* SPDX-License-Identifier: MIT */
#include "store/tables/tree.h"

#include <assert.h>
#include <endian.h>
#include <string.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/array.h"
#include "base/level.h"
#include "store/tables/content.h"
#include "store/tables/hooks.h"
#include "store/tables/inode_names.h"
#include "store/tables/paths.h"
#include "store/tables/schema.h"
#include "store/tables/volumes.h"
#include "store/tables/xattrs.h"

enum { ROW_FIELDS = 12, HEAD_PARAMETER = 12, HEAD_COLUMN = 10 };

uint64_t tree_row_hash(enum tree_row kind, const uint64_t *fields, size_t count, const void *tail,
                       size_t tail_bytes)
{
    uint64_t fixed[ROW_FIELDS + 1];
    assert(count <= ROW_FIELDS);
    fixed[0] = htole64(kind);
    for (size_t i = 0; i < count; i++)
        fixed[i + 1] = htole64(fields[i]);
    uint64_t hash = XXH3_64bits(fixed, (count + 1) * sizeof(fixed[0]));
    return tail_bytes ? XXH3_64bits_withSeed(tail, tail_bytes, hash) : hash;
}

bool row_key_is_before(const struct row_key *a, const struct row_key *b)
{
    if (a->order != b->order)
        return a->order < b->order;
    if (a->id != b->id)
        return a->id < b->id;
    if (a->number != b->number)
        return a->number < b->number;
    size_t common = a->name.bytes < b->name.bytes ? a->name.bytes : b->name.bytes;
    int sign = common ? memcmp(a->name.text, b->name.text, common) : 0;
    return sign ? sign < 0 : a->name.bytes < b->name.bytes;
}

void tree_count_row(struct txn *t, struct row_key key, uint64_t change)
{
    t->state.fingerprint += change;
    if (t->scrub_cursor && row_key_is_before(&key, t->scrub_cursor))
        t->state.scrubbed += change;
}

struct name tree_name_column(sqlite3_stmt *row, int column)
{
    const char *text = sqlite3_column_blob(row, column);
    return (struct name){.text = text, .bytes = (uint8_t)sqlite3_column_bytes(row, column)};
}

/* ---- State ---- */

void tree_load_state(struct sql *sql, struct store_state *state)
{
    sqlite3_stmt *s = sql_get(sql, SQL_STATE_GET);
    if (sql_step(sql, s))
        *state = (struct store_state){.applied_index = sql_u64(s, 0),
                                      .applied_term = sql_u64(s, 1),
                                      .last_stamp = sql_u64(s, 2),
                                      .next_cookie = sql_u64(s, 3),
                                      .next_session = sql_u64(s, 4),
                                      .keys = sql_u64(s, 5),
                                      .bytes = sql_u64(s, 6),
                                      .inodes = sql_u64(s, 7),
                                      .fingerprint = sql_u64(s, 8)};
    sql_done(s);
}

void tree_save_state(struct txn *t)
{
    const struct store_state *state = &t->state;
    const uint64_t row[] = {state->applied_index, state->applied_term, state->last_stamp,
                            state->next_cookie,   state->next_session, state->keys,
                            state->bytes,         state->inodes,       state->fingerprint};
    volumes_save(t);
    sqlite3_stmt *s = sql_get(t->sql, SQL_STATE_PUT);
    for (int i = 0; i < (int)(sizeof(row) / sizeof(row[0])); i++)
        sql_bind_u64(t->sql, s, i + 1, row[i]);
    sql_run(t->sql, s);
}

uint32_t tree_load_level(struct sql *sql)
{
    sqlite3_stmt *s = sql_get(sql, SQL_LEVEL_GET);
    uint32_t level = sql_step(sql, s) ? (uint32_t)sql_u64(s, 0) : 0;
    sql_done(s);
    return level;
}

void tree_raise_level(struct txn *t, uint32_t level)
{
    uint32_t before = t->level;
    if (level <= before)
        return;
    t->level = level;
    sqlite3_stmt *s = sql_get(t->sql, SQL_LEVEL_PUT);
    sql_bind_u64(t->sql, s, 1, level);
    sql_run(t->sql, s);
    s = sql_get(t->sql, SQL_LEVEL_PUT_FORMAT);
    sql_bind_u64(t->sql, s, 1, SCHEMA_LEVEL_FORMAT);
    sql_run(t->sql, s);
    table_hooks.note_all_shm_names(t, before);
}

/* ---- Inodes ---- */

/*
 * What is particular to a type of inode shares a column, and what few have stands above the mode,
 * so that a plain file has the row that the first release gave it.
 */
enum { MODE_BITS = 16, XATTRS_BIT = 16, MARK_BIT = 17, ORDINAL_SHIFT = 18, ORDINAL_BITS = 10 };
enum { VOLUME_SHIFT = ORDINAL_SHIFT + ORDINAL_BITS };

/* A file has both in its column: it has no more than 2^24 chunks. */
enum { HOLE_BITS = 25 };

uint64_t tree_writer(uint64_t incarnation)
{
    return incarnation >> HOLE_BITS;
}

void tree_note_writer(const struct txn *t, struct inode *inode)
{
    if (t->level >= 1)
        inode->writer = tree_writer(t->node);
}

static uint64_t mode_column(const struct inode *inode)
{
    return inode->attr.mode | (uint64_t)inode->attr.has_xattrs << XATTRS_BIT |
           (uint64_t)inode->attr.rewriting << MARK_BIT |
           (uint64_t)inode->attr.ordinal << ORDINAL_SHIFT | (uint64_t)inode->volume << VOLUME_SHIFT;
}

static uint64_t dotdot_column(const struct inode *inode)
{
    switch (inode->attr.mode & S_IFMT) {
    case S_IFDIR:
        return inode->dotdot;
    case S_IFREG:
        return inode->holes | inode->writer << HOLE_BITS;
    default:
        return inode->attr.rdev;
    }
}

static void read_dotdot_column(uint64_t column, struct inode *inode)
{
    inode->dotdot = 0;
    inode->holes = 0;
    inode->writer = 0;
    switch (inode->attr.mode & S_IFMT) {
    case S_IFDIR:
        inode->dotdot = column;
        break;
    case S_IFREG:
        inode->holes = column & ((1 << HOLE_BITS) - 1);
        inode->writer = column >> HOLE_BITS;
        break;
    default:
        inode->attr.rdev = (uint32_t)column;
    }
}

void tree_inode_of_fields(const uint64_t fields[TREE_INODE_FIELDS], struct inode *inode)
{
    uint64_t mode = fields[1];
    inode->attr = (struct store_attr){.ino = fields[0],
                                      .mode = mode & ((1 << MODE_BITS) - 1),
                                      .has_xattrs = mode >> XATTRS_BIT & 1,
                                      .rewriting = mode >> MARK_BIT & 1,
                                      .ordinal = mode >> ORDINAL_SHIFT & ((1 << ORDINAL_BITS) - 1),
                                      .uid = (uint32_t)fields[2],
                                      .gid = (uint32_t)fields[3],
                                      .nlink = (uint32_t)fields[4],
                                      .size_bytes = fields[5],
                                      .atime_ns = (int64_t)fields[6],
                                      .mtime_ns = (int64_t)fields[7],
                                      .ctime_ns = (int64_t)fields[8],
                                      .version = fields[9]};
    inode->volume = (uint32_t)(mode >> VOLUME_SHIFT);
    read_dotdot_column(fields[10], inode);
    content_count_blocks(inode);
    inode->head_bytes = 0;
}

void tree_read_inode(sqlite3_stmt *s, int column, uint64_t ino, struct inode *inode)
{
    uint64_t fields[TREE_INODE_FIELDS] = {ino};
    for (int i = 1; i < TREE_INODE_FIELDS; i++)
        fields[i] = sql_u64(s, column + i - 1);
    tree_inode_of_fields(fields, inode);
}

void tree_read_head(sqlite3_stmt *s, int column, struct inode *inode)
{
    size_t bytes = (size_t)sqlite3_column_bytes(s, column);
    inode->head_bytes = (uint16_t)(bytes < TREE_HEAD_BYTES ? bytes : TREE_HEAD_BYTES);
    if (bytes)
        memcpy(inode->head, sqlite3_column_blob(s, column), inode->head_bytes);
}

bool tree_read(struct sql *sql, uint64_t ino, struct inode *inode)
{
    sqlite3_stmt *s = sql_get(sql, SQL_INODE_GET);
    sql_bind_u64(sql, s, 1, ino);
    bool found = sql_step(sql, s);
    if (found) {
        tree_read_inode(s, 0, ino, inode);
        tree_read_head(s, HEAD_COLUMN, inode);
    }
    sql_done(s);
    return found;
}

bool tree_get(struct txn *t, uint64_t ino, struct inode *inode)
{
    return tree_read(t->sql, ino, inode);
}

void tree_inode_fields(const struct inode *inode, uint64_t fields[TREE_INODE_FIELDS])
{
    const struct store_attr *a = &inode->attr;
    const uint64_t row[TREE_INODE_FIELDS] = {a->ino,
                                             mode_column(inode),
                                             a->uid,
                                             a->gid,
                                             a->nlink,
                                             a->size_bytes,
                                             (uint64_t)a->atime_ns,
                                             (uint64_t)a->mtime_ns,
                                             (uint64_t)a->ctime_ns,
                                             a->version,
                                             dotdot_column(inode)};
    memcpy(fields, row, sizeof(row));
}

/* With its inline data. */
static uint64_t inode_hash(const struct inode *inode)
{
    uint64_t fields[TREE_INODE_FIELDS];
    tree_inode_fields(inode, fields);
    uint64_t hash = tree_row_hash(TREE_ROW_INODE, fields, TREE_INODE_FIELDS, NULL, 0);
    if (inode->head_bytes)
        hash += content_hash(inode->attr.ino, 0, inode->head, inode->head_bytes);
    return hash;
}

struct scrubbed_row tree_scrub_inode(struct sql *sql, sqlite3_stmt *row)
{
    enum { KEY_COLUMNS = 2 };
    (void)sql;
    struct inode inode;
    tree_read_inode(row, KEY_COLUMNS, sql_u64(row, 0), &inode);
    tree_read_head(row, KEY_COLUMNS + HEAD_COLUMN, &inode);
    return (struct scrubbed_row){inode_hash(&inode), inode.head_bytes};
}

/* Counts the inode in the totals and the fingerprint; `sign` is 1 or -1. */
static void count_inode(struct txn *t, const struct inode *inode, int sign)
{
    uint64_t by = (uint64_t)sign;
    tree_count_row(t, (struct row_key){.order = ORDER_INODE, .id = inode->attr.ino},
                   by * inode_hash(inode));
    t->state.inodes += by;
    volumes_count_inode(t, inode, sign);
    if (!S_ISDIR(inode->attr.mode)) {
        t->state.keys += by;
        t->state.bytes += by * inode->attr.size_bytes;
    }
}

static void put_inode(struct txn *t, enum sql_statement how, const struct inode *inode)
{
    uint64_t fields[TREE_INODE_FIELDS];
    tree_inode_fields(inode, fields);
    sqlite3_stmt *s = sql_get(t->sql, how);
    for (int i = 0; i < TREE_INODE_FIELDS; i++)
        sql_bind_u64(t->sql, s, i + 1, fields[i]);
    if (how != SQL_INODE_UPDATE)
        sql_bind_blob(t->sql, s, HEAD_PARAMETER, inode->head, inode->head_bytes);
    sql_run(t->sql, s);
}

void tree_add(struct txn *t, const struct inode *inode)
{
    put_inode(t, SQL_INODE_ADD, inode);
    count_inode(t, inode, 1);
    table_hooks.add_row_effect(t, EFFECT_ADD, inode);
    table_hooks.inode_added(t, inode);
}

void tree_update(struct txn *t, const struct inode *before, const struct inode *after)
{
    bool same = before->head_bytes == after->head_bytes &&
                memcmp(before->head, after->head, after->head_bytes) == 0;
    put_inode(t, same ? SQL_INODE_UPDATE : SQL_INODE_UPDATE_HEAD, after);
    count_inode(t, before, -1);
    count_inode(t, after, 1);
    if (after->attr.has_xattrs)
        table_hooks.renew_expiry(t, after);
    table_hooks.add_row_effect(t, EFFECT_UPDATE, after);
    table_hooks.inode_changed(t, after->attr.ino, after, false);
}

void tree_clear_mark(struct txn *t, struct inode *inode)
{
    count_inode(t, inode, -1);
    inode->attr.rewriting = false;
    put_inode(t, SQL_INODE_UPDATE, inode);
    count_inode(t, inode, 1);
    table_hooks.add_row_effect(t, EFFECT_UPDATE, inode);
    table_hooks.inode_changed(t, inode->attr.ino, inode, false);
}

void tree_set_volume(struct txn *t, struct inode *inode, uint32_t volume)
{
    count_inode(t, inode, -1);
    inode->volume = volume;
    put_inode(t, SQL_INODE_UPDATE, inode);
    count_inode(t, inode, 1);
}

void tree_remove(struct txn *t, const struct inode *inode)
{
    table_hooks.add_effect(t, inode, (struct effect){.kind = EFFECT_DELETE});
    if (!S_ISDIR(inode->attr.mode))
        content_remove(t, inode);
    if (inode->attr.has_xattrs) {
        table_hooks.forget_expiry(t, inode->attr.ino);
        xattrs_remove_all(t, inode);
    }
    sqlite3_stmt *s = sql_get(t->sql, SQL_INODE_DELETE);
    sql_bind_u64(t->sql, s, 1, inode->attr.ino);
    sql_run(t->sql, s);
    count_inode(t, inode, -1);
    table_hooks.inode_changed(t, inode->attr.ino, NULL, false);
}

/* ---- Names ---- */

static uint64_t dentry_hash(uint64_t parent, struct name name, const struct dentry *dentry)
{
    const uint64_t fields[] = {parent, dentry->ino, dentry->cookie};
    return tree_row_hash(TREE_ROW_DENTRY, fields, 3, name.text, name.bytes);
}

/*
 * Lookups read the table and listings its index, so a scrub checks both. A dentry's hash h counts
 * as 2h in one and as -h in the other: the sum is h only if both have the same row.
 */
static const uint64_t by_name_weight = 2, by_cookie_weight = (uint64_t)-1;

static void count_dentry(struct txn *t, uint64_t parent, struct name name,
                         const struct dentry *dentry, int sign)
{
    uint64_t change = (uint64_t)sign * dentry_hash(parent, name, dentry);
    struct row_key by_name = {.order = ORDER_DENTRY_NAME, .id = parent, .name = name};
    struct row_key by_cookie = {
        .order = ORDER_DENTRY_COOKIE, .id = parent, .number = dentry->cookie};
    tree_count_row(t, by_name, by_name_weight * change);
    tree_count_row(t, by_cookie, by_cookie_weight * change);
}

static struct scrubbed_row scrub_dentry(sqlite3_stmt *row, uint64_t weight)
{
    struct dentry dentry = {.ino = sql_u64(row, 3), .cookie = sql_u64(row, 4)};
    uint64_t hash = dentry_hash(sql_u64(row, 0), tree_name_column(row, 2), &dentry);
    return (struct scrubbed_row){.hash = weight * hash};
}

struct scrubbed_row tree_scrub_dentry_by_name(struct sql *sql, sqlite3_stmt *row)
{
    (void)sql;
    return scrub_dentry(row, by_name_weight);
}

struct scrubbed_row tree_scrub_dentry_by_cookie(struct sql *sql, sqlite3_stmt *row)
{
    (void)sql;
    return scrub_dentry(row, by_cookie_weight);
}

bool tree_find(struct txn *t, uint64_t parent, struct name name, struct dentry *dentry)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_DENTRY_GET);
    sql_bind_u64(t->sql, s, 1, parent);
    sql_bind_blob(t->sql, s, 2, name.text, name.bytes);
    bool found = sql_step(t->sql, s);
    if (found)
        *dentry = (struct dentry){.ino = sql_u64(s, 0), .cookie = sql_u64(s, 1)};
    sql_done(s);
    return found;
}

/* An item of txn.vacated; the name's text follows it. */
struct vacated_name {
    uint64_t parent;
    uint64_t cookie;
    size_t name_bytes;
};

static void note_vacated(struct txn *t, uint64_t parent, struct name name, uint64_t cookie)
{
    const struct vacated_name vacated = {parent, cookie, name.bytes};
    if (!t->vacated)
        return;
    array_append(t->vacated, &vacated, sizeof(vacated));
    array_append(t->vacated, name.text, name.bytes);
}

/* The cookie that the name had earlier in this transaction, or 0. */
static uint64_t vacated_cookie(const struct txn *t, uint64_t parent, struct name name)
{
    struct vacated_name vacated;
    for (size_t at = 0; t->vacated && at < t->vacated->bytes; at += vacated.name_bytes) {
        memcpy(&vacated, t->vacated->data + at, sizeof(vacated));
        at += sizeof(vacated);
        if (vacated.parent == parent && vacated.name_bytes == name.bytes &&
            memcmp(t->vacated->data + at, name.text, name.bytes) == 0)
            return vacated.cookie;
    }
    return 0;
}

/* The counter moves on in any case, because transactions number their inodes by it. */
static uint64_t take_cookie(struct txn *t, uint64_t parent, struct name name,
                            const struct dentry *replaced)
{
    uint64_t fresh = t->state.next_cookie++;
    if (t->level < LEVEL_STABLE_COOKIES)
        return fresh;
    uint64_t kept = replaced ? replaced->cookie : vacated_cookie(t, parent, name);
    return kept ? kept : fresh;
}

/* `replaced`: what the name stood for until this rename, or NULL. Returns the cookie. */
static uint64_t add_dentry(struct txn *t, uint64_t parent, struct name name, uint64_t ino,
                           const struct dentry *replaced)
{
    struct dentry dentry = {.ino = ino, .cookie = take_cookie(t, parent, name, replaced)};
    sqlite3_stmt *s = sql_get(t->sql, SQL_DENTRY_PUT);
    sql_bind_u64(t->sql, s, 1, parent);
    sql_bind_blob(t->sql, s, 2, name.text, name.bytes);
    sql_bind_u64(t->sql, s, 3, ino);
    sql_bind_u64(t->sql, s, 4, dentry.cookie);
    sql_run(t->sql, s);
    count_dentry(t, parent, name, &dentry, 1);
    if (!t->is_replica)
        table_hooks.note_shm_name(t, parent, name, ino, true);
    inode_names_note(t, parent, name, ino, true);
    paths_note(t, parent, name, ino, true);
    return dentry.cookie;
}

static void delete_dentry(struct txn *t, uint64_t parent, struct name name,
                          const struct dentry *dentry)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_DENTRY_DELETE);
    sql_bind_u64(t->sql, s, 1, parent);
    sql_bind_blob(t->sql, s, 2, name.text, name.bytes);
    sql_run(t->sql, s);
    count_dentry(t, parent, name, dentry, -1);
    note_vacated(t, parent, name, dentry->cookie);
    if (!t->is_replica)
        table_hooks.note_shm_name(t, parent, name, dentry->ino, false);
    inode_names_note(t, parent, name, dentry->ino, false);
    paths_note(t, parent, name, dentry->ino, false);
}

void tree_link(struct txn *t, uint64_t parent, struct name name, const struct inode *inode)
{
    uint64_t cookie = add_dentry(t, parent, name, inode->attr.ino, NULL);
    table_hooks.add_name_effect(t, EFFECT_LINK, parent, name, inode, cookie);
    table_hooks.name_changed(t, STORE_CHANGE_LINK, parent, name, inode);
}

void tree_unlink(struct txn *t, uint64_t parent, struct name name, const struct dentry *dentry,
                 const struct inode *inode)
{
    delete_dentry(t, parent, name, dentry);
    table_hooks.add_name_effect(t, EFFECT_UNLINK, parent, name, inode, 0);
    table_hooks.name_changed(t, STORE_CHANGE_UNLINK, parent, name, inode);
}

/* The order of these steps decides cookies and shm_names.h's rows, which are replicated. */
void tree_rename(struct txn *t, const struct rename_end *from, const struct rename_end *to,
                 bool exchange)
{
    if (to->exists && !exchange)
        delete_dentry(t, to->dir.attr.ino, to->name, &to->dentry);
    delete_dentry(t, from->dir.attr.ino, from->name, &from->dentry);
    if (exchange) {
        delete_dentry(t, to->dir.attr.ino, to->name, &to->dentry);
        add_dentry(t, from->dir.attr.ino, from->name, to->dentry.ino, &from->dentry);
    }
    uint64_t cookie = add_dentry(t, to->dir.attr.ino, to->name, from->dentry.ino,
                                 to->exists ? &to->dentry : NULL);
    table_hooks.add_rename_effect(t, from, to, exchange, cookie);
    table_hooks.renamed(t, from, to, exchange);
}

bool tree_is_empty(struct txn *t, uint64_t dir)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_DENTRY_ANY);
    sql_bind_u64(t->sql, s, 1, dir);
    bool any = sql_step(t->sql, s);
    sql_done(s);
    return !any;
}
