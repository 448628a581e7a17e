/* SPDX-License-Identifier: MIT */
#include "store/locks/lock_queue.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/debug_assert.h"
#include "store/locks/conflicts.h"
#include "store/locks/shm_names.h"
#include "store/locks/wal_claims.h"

/* Added to the entry's index, except for waiters that jump the queue. */
#define ORDINARY_PLACE ((uint64_t)1 << 62)

/* ---- Leaving a queue ---- */

/* Removes one of the session's waiters whose ticket is in the range. */
static bool take_any(struct txn *t, uint64_t session, uint64_t least, uint64_t most,
                     struct lock_waiter *w)
{
    bool found = lock_wait_find(t->sql, session, least, most, w);
    if (found)
        lock_wait_remove(t, w);
    return found;
}

bool lock_queue_take(struct txn *t, uint64_t session, uint64_t ticket, struct lock_waiter *w)
{
    debug_assert(sql_applies(t->sql));
    return take_any(t, session, ticket, ticket, w);
}

bool lock_queue_end_session(struct txn *t, uint64_t session)
{
    debug_assert(sql_applies(t->sql));
    struct lock_waiter w;
    bool any = false;
    while (t->sql->error == 0 && take_any(t, session, 0, INT64_MAX, &w))
        any = true;
    return any;
}

/* ---- Reading a queue ---- */

/*
 * Waiters that want the same range in the same mode are a class. A lock that conflicts with
 * one of a class conflicts with its first, or with its first of another owner. So a long queue is
 * read only up to those *representatives*, and costs as much as it has classes.
 */

/* All arrays in this file hold waiters. */
static size_t count_of(const struct array *all)
{
    return all->bytes / sizeof(struct lock_waiter);
}

static struct lock_waiter *waiter_at(const struct array *all, size_t i)
{
    return (struct lock_waiter *)(void *)all->data + i;
}

static void waiters_add(struct array *all, struct lock_waiter w)
{
    array_append(all, &w, sizeof(w));
}

static int compare_places(const void *a, const void *b)
{
    const struct lock_waiter *x = a, *y = b;
    if (x->waiting != y->waiting)
        return x->waiting < y->waiting ? -1 : 1;
    return (x->place > y->place) - (x->place < y->place);
}

static void waiters_sort(struct array *all)
{
    if (count_of(all))
        qsort(all->data, count_of(all), sizeof(struct lock_waiter), compare_places);
}

/* The first few, in order. True: there are no more. */
static bool read_front(struct sql *sql, uint64_t ino, uint64_t kind, struct array *front)
{
    enum { FEW = 8 };
    struct lock_waiter w;
    sqlite3_stmt *s = lock_wait_list(sql, ino, kind);
    while (count_of(front) < FEW && lock_wait_next(sql, s, &w))
        waiters_add(front, w);
    sql_done(s);
    return count_of(front) < FEW;
}

static bool is_same_class(const struct lock_row *a, const struct lock_row *b)
{
    return a->first == b->first && a->last == b->last && a->exclusive == b->exclusive;
}

/*
 * Adds waiters from the class *from on, until one class has had two owners. *last is then its last
 * representative. False: the queue has ended. In shared memory, shared locks of different nodes
 * conflict, so there all shared waiters are added.
 */
static bool add_classes(struct sql *sql, const struct lock_row *from, bool shared_memory,
                        struct array *all, struct lock_waiter *last)
{
    struct lock_row previous = {.first = 1}; /* of no class */
    bool represented = false;
    sqlite3_stmt *s = lock_wait_list_from_class(sql, from);
    while (!represented && lock_wait_next(sql, s, last)) {
        waiters_add(all, *last);
        represented = is_same_class(&previous, &last->wanted) &&
                      !conflicts_same_owner(&previous, &last->wanted) &&
                      (last->wanted.exclusive || !shared_memory);
        previous = last->wanted;
    }
    sql_done(s);
    return represented;
}

/* Replaces *all, in order. `cut` gets the last of each shared class that may have more waiters. */
static void read_representatives(struct sql *sql, uint64_t ino, uint64_t kind, struct array *all,
                                 struct array *cut)
{
    struct lock_waiter last;
    struct lock_row from = {.ino = ino, .kind = kind};
    bool shared_memory = shm_names_guards(sql, &from);
    all->bytes = 0;
    while (from.first <= INT64_MAX && add_classes(sql, &from, shared_memory, all, &last)) {
        if (cut && !last.wanted.exclusive)
            waiters_add(cut, last);
        from = last.wanted;
        bool to_end = from.exclusive && from.last == INT64_MAX;
        from.first += to_end;
        from.last = to_end ? 0 : from.last + from.exclusive;
        from.exclusive = !from.exclusive;
    }
    waiters_sort(all);
}

/* ---- Order ---- */

static bool holds_what_is_awaited(struct sql *sql, const struct lock_row *wanted)
{
    struct lock_row own;
    struct array all = {0};
    bool found = false;
    if (lock_table_find(sql, wanted, 0, INT64_MAX, &own))
        read_representatives(sql, wanted->ino, wanted->kind, &all, NULL);
    for (size_t i = 0; i < count_of(&all) && !found; i++) {
        const struct lock_row *other = &waiter_at(&all, i)->wanted;
        found = conflicts_between(other, wanted, false) &&
                (lock_table_find(sql, wanted, other->first, other->last, &own) ||
                 wal_claims_exclude(sql, wanted, other));
    }
    array_free(&all);
    return found;
}

uint64_t lock_queue_new_place(struct txn *t, const struct lock_row *wanted)
{
    return t->index + (holds_what_is_awaited(t->sql, wanted) ? 0 : ORDINARY_PLACE);
}

static bool is_ahead(const struct lock_waiter *w, uint64_t place)
{
    return !w->waiting || w->place < place;
}

/* lock_queue_find_ahead() among these, which are in order. */
static bool find_ahead(struct sql *sql, const struct array *all, const struct lock_row *wanted,
                       uint64_t place, struct lock_row *found)
{
    bool shared_memory = count_of(all) && shm_names_guards(sql, wanted);
    for (size_t i = 0; i < count_of(all) && is_ahead(waiter_at(all, i), place); i++) {
        *found = waiter_at(all, i)->wanted;
        if (conflicts_between(found, wanted, shared_memory))
            return true;
    }
    return false;
}

bool lock_queue_find_ahead(struct sql *sql, const struct lock_row *wanted, uint64_t place,
                           struct lock_row *found)
{
    struct array all = {0};
    bool complete = read_front(sql, wanted->ino, wanted->kind, &all);
    bool any = find_ahead(sql, &all, wanted, place, found);
    if (!any && !complete && is_ahead(waiter_at(&all, count_of(&all) - 1), place)) {
        read_representatives(sql, wanted->ino, wanted->kind, &all, NULL);
        any = find_ahead(sql, &all, wanted, place, found);
    }
    array_free(&all);
    return any;
}

/* ---- Turns ---- */

static bool excludes_all(const struct lock_row *l)
{
    return l->exclusive && l->first == 0 && l->last == INT64_MAX;
}

/*
 * Sets `turns` to the candidates that get their turn. True: one of them excludes all that follow,
 * or waits for a lock that does.
 */
static bool choose(struct sql *sql, const struct array *candidates, const struct array *ahead,
                   struct array *turns)
{
    turns->bytes = 0;
    for (size_t i = 0; i < count_of(candidates); i++) {
        struct lock_row by;
        const struct lock_waiter *w = waiter_at(candidates, i);
        bool first = w->waiting && !find_ahead(sql, ahead, &w->wanted, w->place, &by);
        bool is_held = first && conflicts_find_holder(sql, &w->wanted, &by);
        if (first && !is_held)
            waiters_add(turns, *w);
        if (excludes_all(&w->wanted) || (is_held && excludes_all(&by)))
            return true;
    }
    return false;
}

/* The waiters of this owner that follow `w` in its class. */
static void add_of_owner(struct sql *sql, const struct lock_waiter *w, const struct lock_row *owner,
                         struct array *candidates)
{
    struct lock_waiter own;
    sqlite3_stmt *s = lock_wait_list_of_owner(sql, &w->wanted, w->place, owner);
    while (lock_wait_next(sql, s, &own))
        waiters_add(candidates, own);
    sql_done(s);
}

/*
 * Adds those that follow `last` in its shared class and may get their turn. A lock that blocks one
 * of them blocks all later ones, except those of its own owner.
 */
static void add_rest_of_class(struct sql *sql, const struct lock_waiter *last,
                              const struct array *ahead, struct array *candidates)
{
    struct lock_waiter w;
    struct lock_row by;
    bool blocked = false;
    sqlite3_stmt *s = lock_wait_list_in_class(sql, &last->wanted, last->waiting ? last->place : 0);
    while (!blocked && lock_wait_next(sql, s, &w)) {
        waiters_add(candidates, w);
        blocked = (find_ahead(sql, ahead, &w.wanted, w.place, &by) ||
                   conflicts_find_holder(sql, &w.wanted, &by)) &&
                  by.ino == w.wanted.ino && conflicts_between(&by, &w.wanted, false);
    }
    sql_done(s);
    if (blocked)
        add_of_owner(sql, &w, &by, candidates);
}

/* Of an exclusive class only representatives can get a turn: the rest conflict with one of them. */
static void find_turns(struct sql *sql, uint64_t ino, uint64_t kind, struct array *turns)
{
    struct array ahead = {0}, cut = {0}, candidates = {0};
    bool complete = read_front(sql, ino, kind, &ahead);
    if (!choose(sql, &ahead, &ahead, turns) && !complete) {
        read_representatives(sql, ino, kind, &ahead, &cut);
        for (size_t i = 0; i < count_of(&ahead); i++)
            waiters_add(&candidates, *waiter_at(&ahead, i));
        for (size_t i = 0; i < count_of(&cut); i++)
            add_rest_of_class(sql, waiter_at(&cut, i), &ahead, &candidates);
        waiters_sort(&candidates);
        choose(sql, &candidates, &ahead, turns);
    }
    array_free(&ahead);
    array_free(&cut);
    array_free(&candidates);
}

static bool is_vacant(struct txn *t, const struct lock_row *wanted, uint64_t place)
{
    uint64_t index = place & ~ORDINARY_PLACE;
    if (index == 0 || index >= t->index)
        return false;
    return !lock_wait_has_place(t->sql, wanted, place);
}

/* If turns stayed, one that was passed on at each CANCEL_WAIT would never come back. */
bool lock_queue_return(struct txn *t, const struct lock_row *wanted, uint64_t place)
{
    debug_assert(sql_applies(t->sql));
    struct array later = {0};
    struct lock_waiter w;
    if (!is_vacant(t, wanted, place))
        return false;
    bool shared_memory = shm_names_guards(t->sql, wanted);
    sqlite3_stmt *s = lock_wait_list(t->sql, wanted->ino, wanted->kind);
    while (lock_wait_next(t->sql, s, &w) && !w.waiting)
        if (w.place > place && conflicts_between(&w.wanted, wanted, shared_memory))
            waiters_add(&later, w);
    sql_done(s);
    for (size_t i = 0; i < count_of(&later); i++) {
        lock_wait_remove(t, waiter_at(&later, i));
        waiter_at(&later, i)->waiting = 1;
        lock_wait_add(t, waiter_at(&later, i));
    }
    array_free(&later);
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
    struct array chosen = {0};
    find_turns(t->sql, ino, kind, &chosen);
    for (size_t i = 0; i < count_of(&chosen); i++) {
        struct lock_waiter *w = waiter_at(&chosen, i);
        lock_wait_remove(t, w);
        w->waiting = 0;
        lock_wait_add(t, w);
        report_turn(turns, w);
    }
    array_free(&chosen);
}

void lock_queue_advance(struct txn *t, uint64_t ino, struct store_result *r)
{
    debug_assert(sql_applies(t->sql));
    bool all = ino == STORE_ANY_INO;
    for (ino = all ? lock_wait_next_inode(t->sql, 0) : ino; ino;
         ino = all ? lock_wait_next_inode(t->sql, ino) : 0) {
        advance(t, ino, LOCK_RANGE, &r->turns);
        advance(t, ino, LOCK_WHOLE, &r->turns);
    }
}
