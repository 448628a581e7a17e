/* SPDX-License-Identifier: MIT */
#include "store/locks/lock_queue.h"

#include <stdlib.h>

#include "base/memory.h"
#include "store/locks/conflicts.h"
#include "store/locks/shm_names.h"

/* Added to the entry's index, except for waiters that jump the queue. */
#define ORDINARY_PLACE ((uint64_t)1 << 62)

/* ---- Rows ---- */

enum { COLUMNS = 11 };

static void get_columns(const struct lock_waiter *w, uint64_t columns[COLUMNS])
{
    const struct lock_row *l = &w->wanted;
    const uint64_t all[COLUMNS] = {l->ino,       l->kind, l->session, l->owner, l->first, l->last,
                                   l->exclusive, l->pid,  w->waiting, w->place, w->ticket};
    for (int i = 0; i < COLUMNS; i++)
        columns[i] = all[i];
}

static uint64_t row_hash(const struct lock_waiter *w)
{
    uint64_t columns[COLUMNS];
    get_columns(w, columns);
    return tree_row_hash(TREE_ROW_LOCK_WAIT, columns, COLUMNS, NULL, 0);
}

static bool next_row(struct sql *sql, sqlite3_stmt *s, struct lock_waiter *w)
{
    if (!lock_table_next(sql, s, &w->wanted))
        return false;
    w->waiting = sql_u64(s, 8);
    w->place = sql_u64(s, 9);
    w->ticket = sql_u64(s, 10);
    return true;
}

uint64_t lock_queue_scrub(struct sql *sql)
{
    uint64_t sum = 0;
    struct lock_waiter w;
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_WAIT_ALL);
    while (next_row(sql, s, &w))
        sum += row_hash(&w);
    sql_done(s);
    return sum;
}

/* Those that have their turn, then the others by place. */
static sqlite3_stmt *list_queue(struct sql *sql, uint64_t ino, uint64_t kind)
{
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_WAIT_LIST);
    sql_bind_u64(sql, s, 1, ino);
    sql_bind_u64(sql, s, 2, kind);
    return s;
}

void lock_queue_add(struct txn *t, const struct lock_waiter *w)
{
    uint64_t columns[COLUMNS];
    get_columns(w, columns);
    sqlite3_stmt *s = sql_get(t->sql, SQL_LOCK_WAIT_PUT);
    for (int i = 0; i < COLUMNS; i++)
        sql_bind_u64(t->sql, s, i + 1, columns[i]);
    sql_run(t->sql, s);
    t->state.fingerprint += row_hash(w);
}

static void remove_row(struct txn *t, const struct lock_waiter *w)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_LOCK_WAIT_DELETE);
    sql_bind_u64(t->sql, s, 1, w->wanted.session);
    sql_bind_u64(t->sql, s, 2, w->ticket);
    sql_run(t->sql, s);
    t->state.fingerprint -= row_hash(w);
}

/* Removes one of the session's waiters whose ticket is in the range. */
static bool take_any(struct txn *t, uint64_t session, uint64_t least, uint64_t most,
                     struct lock_waiter *w)
{
    sqlite3_stmt *s = sql_get(t->sql, SQL_LOCK_WAIT_GET);
    sql_bind_u64(t->sql, s, 1, session);
    sql_bind_u64(t->sql, s, 2, least);
    sql_bind_u64(t->sql, s, 3, most);
    bool found = next_row(t->sql, s, w);
    sql_done(s);
    if (found)
        remove_row(t, w);
    return found;
}

bool lock_queue_take(struct txn *t, uint64_t session, uint64_t ticket, struct lock_waiter *w)
{
    return take_any(t, session, ticket, ticket, w);
}

bool lock_queue_end_session(struct txn *t, uint64_t session)
{
    struct lock_waiter w;
    bool any = false;
    while (t->sql->error == 0 && take_any(t, session, 0, INT64_MAX, &w))
        any = true;
    return any;
}

/* ---- Order ---- */

static bool holds_what_is_awaited(struct sql *sql, const struct lock_row *wanted)
{
    struct lock_row own;
    struct lock_waiter w;
    bool found = false;
    if (!lock_table_find(sql, wanted, 0, INT64_MAX, &own))
        return false;
    sqlite3_stmt *s = list_queue(sql, wanted->ino, wanted->kind);
    while (!found && next_row(sql, s, &w))
        found = conflicts_between(&w.wanted, wanted, false) &&
                lock_table_find(sql, wanted, w.wanted.first, w.wanted.last, &own);
    sql_done(s);
    return found;
}

uint64_t lock_queue_new_place(struct txn *t, const struct lock_row *wanted)
{
    return t->index + (holds_what_is_awaited(t->sql, wanted) ? 0 : ORDINARY_PLACE);
}

bool lock_queue_find_ahead(struct sql *sql, const struct lock_row *wanted, uint64_t place,
                           struct lock_row *found)
{
    struct lock_waiter w;
    bool any = false;
    sqlite3_stmt *s = list_queue(sql, wanted->ino, wanted->kind);
    bool more = next_row(sql, s, &w);
    bool shared_memory = more && shm_names_guards(sql, wanted);
    for (; more && !any && (!w.waiting || w.place < place); more = next_row(sql, s, &w)) {
        any = conflicts_between(&w.wanted, wanted, shared_memory);
        *found = w.wanted;
    }
    sql_done(s);
    return any;
}

/* ---- Turns ---- */

/* The head of a queue, as far as it has been read. */
struct head {
    struct seen {
        struct lock_waiter waiter;
        bool gets_turn;
    } * items;
    size_t count;
    size_t capacity;
};

static void head_add(struct head *head, struct seen seen)
{
    if (head->count == head->capacity) {
        head->capacity = head->capacity ? 2 * head->capacity : 8;
        head->items = memory_realloc(head->items, head->capacity * sizeof(*head->items));
    }
    head->items[head->count++] = seen;
}

static bool head_excludes(const struct head *head, const struct lock_row *wanted,
                          bool shared_memory)
{
    for (size_t i = 0; i < head->count; i++)
        if (conflicts_between(&head->items[i].waiter.wanted, wanted, shared_memory))
            return true;
    return false;
}

static bool excludes_all(const struct lock_row *l)
{
    return l->exclusive && l->first == 0 && l->last == INT64_MAX;
}

/* Adds the next waiter. False: it excludes all that follow, or waits for a lock that does. */
static bool consider(struct sql *sql, struct head *head, struct lock_waiter w)
{
    struct lock_row held;
    bool first = w.waiting && !head_excludes(head, &w.wanted, shm_names_guards(sql, &w.wanted));
    bool is_held = first && conflicts_find_holder(sql, &w.wanted, &held);
    head_add(head, (struct seen){.waiter = w, .gets_turn = first && !is_held});
    return !excludes_all(&w.wanted) && !(is_held && excludes_all(&held));
}

/* False: the waiters that matter do not end within the first few. */
static bool read_short_head(struct sql *sql, uint64_t ino, uint64_t kind, struct head *head)
{
    enum { FEW = 8 };
    struct lock_waiter w;
    bool ended = false;
    sqlite3_stmt *s = list_queue(sql, ino, kind);
    while (!ended && head->count < FEW)
        ended = !next_row(sql, s, &w) || !consider(sql, head, w);
    sql_done(s);
    return ended;
}

/*
 * Adds the waiters from the range *from on, ordered by range, until one range has had exclusive
 * waiters of two owners. Any owner conflicts with one of those, so the rest of that range gets no
 * turn, and excludes no more than they do. *from is then the next range; false: there is none.
 */
static bool add_until_excluded(struct sql *sql, struct lock_row *from, struct head *head)
{
    struct lock_waiter w;
    struct lock_row exclusive = {0};
    bool excluded = false;
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_WAIT_BY_RANGE);
    const uint64_t key[] = {from->ino, from->kind, from->first, from->last};
    for (int i = 0; i < 4; i++)
        sql_bind_u64(sql, s, i + 1, key[i]);
    while (!excluded && next_row(sql, s, &w)) {
        head_add(head, (struct seen){.waiter = w});
        if (!w.wanted.exclusive)
            continue;
        excluded = exclusive.exclusive && exclusive.first == w.wanted.first &&
                   exclusive.last == w.wanted.last && !conflicts_same_owner(&exclusive, &w.wanted);
        exclusive = w.wanted;
    }
    sql_done(s);
    bool to_end = exclusive.last == INT64_MAX;
    from->first = exclusive.first + to_end;
    from->last = to_end ? 0 : exclusive.last + 1;
    return excluded && from->first <= INT64_MAX;
}

static int compare_places(const void *a, const void *b)
{
    const struct lock_waiter *x = &((const struct seen *)a)->waiter;
    const struct lock_waiter *y = &((const struct seen *)b)->waiter;
    if (x->waiting != y->waiting)
        return x->waiting < y->waiting ? -1 : 1;
    return (x->place > y->place) - (x->place < y->place);
}

/* The cost depends on how many ranges are awaited, and not on how many owners await each. */
static void read_head(struct sql *sql, uint64_t ino, uint64_t kind, struct head *head)
{
    struct head candidates = {0};
    struct lock_row from = {.ino = ino, .kind = kind};
    if (read_short_head(sql, ino, kind, head))
        return;
    while (add_until_excluded(sql, &from, &candidates))
        continue;
    if (candidates.count)
        qsort(candidates.items, candidates.count, sizeof(*candidates.items), compare_places);
    head->count = 0;
    for (size_t i = 0; i < candidates.count && consider(sql, head, candidates.items[i].waiter); i++)
        continue;
    memory_free(candidates.items);
}

static bool is_vacant(struct txn *t, const struct lock_row *wanted, uint64_t place)
{
    uint64_t index = place & ~ORDINARY_PLACE;
    if (index == 0 || index >= t->index)
        return false;
    sqlite3_stmt *s = sql_get(t->sql, SQL_LOCK_WAIT_AT);
    sql_bind_u64(t->sql, s, 1, wanted->ino);
    sql_bind_u64(t->sql, s, 2, wanted->kind);
    sql_bind_u64(t->sql, s, 3, place);
    bool used = sql_step(t->sql, s);
    sql_done(s);
    return !used;
}

/* If turns stayed, one that was passed on at each CANCEL_WAIT would never come back. */
bool lock_queue_return(struct txn *t, const struct lock_row *wanted, uint64_t place)
{
    struct head later = {0};
    struct lock_waiter w;
    if (!is_vacant(t, wanted, place))
        return false;
    bool shared_memory = shm_names_guards(t->sql, wanted);
    sqlite3_stmt *s = list_queue(t->sql, wanted->ino, wanted->kind);
    while (next_row(t->sql, s, &w) && !w.waiting)
        if (w.place > place && conflicts_between(&w.wanted, wanted, shared_memory))
            head_add(&later, (struct seen){.waiter = w});
    sql_done(s);
    for (size_t i = 0; i < later.count; i++) {
        remove_row(t, &later.items[i].waiter);
        later.items[i].waiter.waiting = 1;
        lock_queue_add(t, &later.items[i].waiter);
    }
    memory_free(later.items);
    return true;
}

static void report_turn(struct store_turns *turns, const struct lock_waiter *w)
{
    if (turns->ino == 0)
        *turns = (struct store_turns){.ino = w->wanted.ino, .first = w->place, .last = w->place};
    if (turns->ino != w->wanted.ino)
        turns->ino = STORE_ANY_INO;
    if (w->place < turns->first)
        turns->first = w->place;
    if (w->place > turns->last)
        turns->last = w->place;
}

static void advance(struct txn *t, uint64_t ino, uint64_t kind, struct store_turns *turns)
{
    struct head head = {0};
    read_head(t->sql, ino, kind, &head);
    for (size_t i = 0; i < head.count; i++) {
        struct lock_waiter *w = &head.items[i].waiter;
        if (!head.items[i].gets_turn)
            continue;
        remove_row(t, w);
        w->waiting = 0;
        lock_queue_add(t, w);
        report_turn(turns, w);
    }
    memory_free(head.items);
}

/* The next inode after `ino` that has waiters; 0: there is none. */
static uint64_t next_inode(struct sql *sql, uint64_t ino)
{
    sqlite3_stmt *s = sql_get(sql, SQL_LOCK_WAIT_NEXT_INO);
    sql_bind_u64(sql, s, 1, ino);
    uint64_t next = sql_step(sql, s) ? sql_u64(s, 0) : 0;
    sql_done(s);
    return next;
}

void lock_queue_advance(struct txn *t, uint64_t ino, struct store_result *r)
{
    bool all = ino == STORE_ANY_INO;
    for (ino = all ? next_inode(t->sql, 0) : ino; ino; ino = all ? next_inode(t->sql, ino) : 0) {
        advance(t, ino, LOCK_RANGE, &r->turns);
        advance(t, ino, LOCK_WHOLE, &r->turns);
    }
}
