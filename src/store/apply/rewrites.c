/* SPDX-License-Identifier: MIT */
#include "store/apply/rewrites.h"

#include "base/level.h"
#include "store/apply/apply.h"
#include "store/apply/change_set.h"
#include "store/apply/session_table.h"
#include "store/apply/tmpfile.h"
#include "store/tables/content.h"

/* A row of the table `rewrite`. */
struct claim {
    uint64_t ino;
    uint64_t place;   /* the index at which it joined the queue */
    uint64_t session; /* 0: there is no such claim */
    uint64_t number;
    uint64_t since; /* the index at which it became first, under this number; 0: it waits */
};

/* The parts of a file's queue that concern one session. */
struct queue {
    struct claim own;
    struct claim first_other;
};

/* ---- Rows ---- */

static uint64_t claim_hash(const struct claim *c)
{
    const uint64_t fields[] = {c->ino, c->place, c->session, c->number, c->since};
    return tree_row_hash(TREE_ROW_REWRITE, fields, 5, NULL, 0);
}

uint64_t rewrites_scrub(struct sql *sql)
{
    uint64_t sum = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_SCRUB_REWRITES);
    while (sql_step(sql, s))
        sum += claim_hash(&(struct claim){.ino = sql_u64(s, 0),
                                          .place = sql_u64(s, 1),
                                          .session = sql_u64(s, 2),
                                          .number = sql_u64(s, 3),
                                          .since = sql_u64(s, 4)});
    sql_done(s);
    return sum;
}

static struct queue read_queue(struct txn *t, uint64_t ino, uint64_t session)
{
    struct queue queue = {0};
    sqlite3_stmt *s = sql_get(t->sql, SQL_REWRITE_LIST);
    sql_bind_u64(t->sql, s, 1, ino);
    while (sql_step(t->sql, s)) {
        struct claim claim = {.ino = ino,
                              .place = sql_u64(s, 0),
                              .session = sql_u64(s, 1),
                              .number = sql_u64(s, 2),
                              .since = sql_u64(s, 3)};
        if (claim.session == session)
            queue.own = claim;
        else if (!queue.first_other.session)
            queue.first_other = claim;
    }
    sql_done(s);
    return queue;
}

static void put_claim(struct txn *t, const struct claim *before, const struct claim *after)
{
    const uint64_t row[] = {after->ino, after->place, after->session, after->number, after->since};
    sqlite3_stmt *s = sql_get(t->sql, SQL_REWRITE_PUT);
    for (int i = 0; i < 5; i++)
        sql_bind_u64(t->sql, s, i + 1, row[i]);
    sql_run(t->sql, s);
    if (before->session)
        t->state.fingerprint -= claim_hash(before);
    t->state.fingerprint += claim_hash(after);
}

static void delete_claim(struct txn *t, const struct claim *claim)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_REWRITE_DELETE);
    sql_bind_u64(t->sql, s, 1, claim->ino);
    sql_bind_u64(t->sql, s, 2, claim->place);
    sql_run(t->sql, s);
    t->state.fingerprint -= claim_hash(claim);
}

/* ---- Claiming ---- */

/* Returns whether the command's claim is first in the queue. */
static bool join_queue(struct txn *t, const struct command *c, uint64_t ino)
{
    struct queue queue = read_queue(t, ino, c->session);
    struct claim claim = queue.own;
    if (!claim.session)
        claim = (struct claim){.ino = ino, .place = t->index, .session = c->session};
    bool first = claim.since || !queue.first_other.session;
    claim.number = c->claim > claim.number ? c->claim : claim.number;
    claim.since = first ? t->index : 0;
    put_claim(t, &queue.own, &claim);
    return first;
}

int rewrites_claim(struct txn *t, const struct command *c, struct inode *inode)
{
    if (!c->claim)
        return 0;
    if (!join_queue(t, c, inode->attr.ino))
        return REWRITES_QUEUED;
    inode->attr.rewriting = true;
    return 0;
}

int rewrites_reserve(struct txn *t, const struct command *c)
{
    struct inode inode;
    bool claims = c->claim && tree_get(t, c->ino, &inode);
    return claims && !join_queue(t, c, c->ino) ? REWRITES_QUEUED : 0;
}

bool rewrites_has_turn(struct txn *t, uint64_t ino, uint64_t session)
{
    return read_queue(t, ino, session).own.since != 0;
}

/* ---- Ending ---- */

/* The end is the rewriting node's change, whichever node sent the command. */
static void clear_mark(struct txn *t, struct inode *inode, uint64_t session)
{
    uint64_t sender = t->node;
    t->node = session_table_node(t->sessions, session);
    tree_clear_mark(t, inode);
    change_set_classify(t, STORE_CHANGE_REWRITE_END, inode);
    t->node = sender;
}

/* The next entry may start another rewrite, so waiting readers get a copy of the value as it is. */
static struct buf *copy_for_readers(struct txn *t, const struct inode *inode)
{
    uint64_t bytes = inode->attr.size_bytes;
    if (bytes > STORE_VALUE_BYTES || !t->has_readers ||
        !t->has_readers(t->is_open_ctx, inode->attr.ino))
        return NULL;
    struct buf *value = buf_new((uint32_t)bytes);
    if (bytes)
        content_read(t->sql, inode, 0, bytes, value->data);
    return value;
}

void rewrites_end(struct txn *t, uint64_t ino, uint64_t session, uint64_t number)
{
    struct queue queue = read_queue(t, ino, session);
    if (!queue.own.session || queue.own.number > number)
        return;
    delete_claim(t, &queue.own);
    if (!queue.own.since)
        return;
    struct claim next = queue.first_other;
    next.since = t->index;
    if (next.session)
        put_claim(t, &queue.first_other, &next);

    struct inode inode;
    bool exists = tree_get(t, ino, &inode);
    struct store_rewrite_end end = {
        .attr.ino = ino, .removed = !exists, .next_session = next.session};
    if (exists && inode.attr.rewriting)
        clear_mark(t, &inode, session);
    if (exists && t->changes) {
        end.attr = inode.attr;
        end.value = copy_for_readers(t, &inode);
    }
    change_set_rewrite_end(t, &end);
    if (exists && inode.attr.nlink == 0 && !tmpfile_exists(t, ino))
        apply_drop_inode(t, &inode);
}

int rewrites_apply_end(struct txn *t, const struct command *c, struct store_result *r)
{
    (void)r;
    rewrites_end(t, c->ino, c->owner, c->ended);
    return 0;
}

void rewrites_end_session(struct txn *t, uint64_t session)
{
    if (t->level < LEVEL_REWRITES)
        return;
    for (uint64_t ino = 0; (ino = sql_number(t->sql, SQL_REWRITE_OF_SESSION, session, ino));)
        rewrites_end(t, ino, session, UINT64_MAX);
}

void rewrites_note_removal(struct txn *t, const struct inode *inode)
{
    change_set_rewrite_end(t, &(struct store_rewrite_end){.attr = inode->attr, .removed = true});
}

uint32_t rewrites_find_overdue(struct sql *sql, uint64_t index, struct store_claim *found,
                               uint32_t room)
{
    uint32_t count = 0;
    sqlite3_stmt *s = sql_get(sql, SQL_REWRITE_OVERDUE);
    sql_bind_u64(sql, s, 1, index);
    while (count < room && sql_step(sql, s))
        found[count++] = (struct store_claim){
            .ino = sql_u64(s, 0), .session = sql_u64(s, 1), .number = sql_u64(s, 2)};
    sql_done(s);
    return count;
}
