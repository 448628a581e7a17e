/* SPDX-License-Identifier: MIT */
#include "store/locks/locks.h"

#include <errno.h>

#include "store/locks/lock_leases.h"
#include "store/locks/lock_table.h"
#include "store/locks/shm_names.h"

/* ---- Ranges ---- */

static bool is_range(const struct command *c)
{
    return c->offset <= c->size && c->size <= INT64_MAX;
}

static struct lock_row row_of(const struct command *c)
{
    return (struct lock_row){.ino = c->ino,
                             .kind = c->mode & COMMAND_LOCK_WHOLE ? LOCK_WHOLE : LOCK_RANGE,
                             .session = c->session,
                             .owner = c->owner,
                             .first = c->offset,
                             .last = c->size,
                             .exclusive = (c->mode & COMMAND_LOCK_EXCLUSIVE) != 0,
                             .pid = c->pid};
}

/*
 * The owner holds nothing of the range any more; what reaches beyond it stays. False: it held
 * nothing of it before.
 */
static bool release(struct txn *t, const struct lock_row *range)
{
    struct lock_row own;
    bool any = false;
    while (t->sql->error == 0 && lock_table_find(t->sql, range, range->first, range->last, &own)) {
        struct lock_row rest = own;
        any = true;
        lock_table_remove(t, &own);
        if (own.first < range->first) {
            rest.last = range->first - 1;
            lock_table_add(t, &rest);
        }
        if (own.last > range->last) {
            rest.first = range->last + 1;
            rest.last = own.last;
            lock_table_add(t, &rest);
        }
    }
    return any;
}

/* Whether release() would leave two ranges of one. */
static bool splits(struct sql *sql, const struct lock_row *range)
{
    struct lock_row own;
    return lock_table_find(sql, range, range->first, range->last, &own) &&
           own.first < range->first && own.last > range->last;
}

/* Ranges that touch become one, so an owner that locks record by record has few rows. */
static void add_merged(struct txn *t, struct lock_row range)
{
    struct lock_row own;
    if (range.first > 0 &&
        lock_table_find(t->sql, &range, range.first - 1, range.first - 1, &own) &&
        own.exclusive == range.exclusive) {
        lock_table_remove(t, &own);
        range.first = own.first;
    }
    if (range.last < INT64_MAX &&
        lock_table_find(t->sql, &range, range.last + 1, range.last + 1, &own) &&
        own.exclusive == range.exclusive) {
        lock_table_remove(t, &own);
        range.last = own.last;
    }
    lock_table_add(t, &range);
}

/* ---- Conflicts ---- */

static bool is_same_owner(const struct lock_row *a, const struct lock_row *b)
{
    return a->session == b->session && a->owner == b->owner;
}

static bool conflict(const struct lock_row *held, const struct lock_row *wanted, bool shm)
{
    if (is_same_owner(held, wanted))
        return false;
    return held->exclusive || wanted->exclusive || (shm && held->session != wanted->session);
}

static bool find_conflict(struct sql *sql, const struct lock_row *wanted, struct lock_row *held)
{
    bool found = false, shm = shm_names_has(sql, wanted->ino);
    sqlite3_stmt *s = lock_table_list(sql, wanted->ino, (enum lock_kind)wanted->kind, wanted->first,
                                      wanted->last);
    while (!found && lock_table_next(sql, s, held))
        found = conflict(held, wanted, shm);
    sql_done(s);
    return found || (wanted->kind == LOCK_RANGE && shm_names_find_user(sql, wanted, held));
}

bool locks_find(struct sql *sql, const struct command *c, struct store_lock *found)
{
    struct lock_row held, wanted = row_of(c);
    if (!find_conflict(sql, &wanted, &held))
        return false;
    *found = (struct store_lock){.session = held.session,
                                 .first = held.first,
                                 .last = held.last,
                                 .exclusive = held.exclusive,
                                 .pid = (uint32_t)held.pid};
    return true;
}

/* ---- Deadlocks ---- */

/* Owners that are waited for, each once. A chain with more of them is not followed to its end. */
struct awaited {
    uint32_t count;
    struct lock_row owners[64];
};

static void add_awaited(struct awaited *a, const struct lock_row *owner)
{
    for (uint32_t i = 0; i < a->count; i++)
        if (is_same_owner(&a->owners[i], owner))
            return;
    if (a->count < sizeof(a->owners) / sizeof(a->owners[0]))
        a->owners[a->count++] = *owner;
}

static void add_holders(struct sql *sql, const struct lock_row *wanted, struct awaited *a)
{
    struct lock_row held;
    bool shm = shm_names_has(sql, wanted->ino);
    sqlite3_stmt *s = lock_table_list(sql, wanted->ino, LOCK_RANGE, wanted->first, wanted->last);
    while (lock_table_next(sql, s, &held))
        if (conflict(&held, wanted, shm))
            add_awaited(a, &held);
    sql_done(s);
}

static void add_awaited_by(struct sql *sql, struct lock_row owner, struct awaited *a)
{
    struct lock_row wanted;
    sqlite3_stmt *s = lock_table_list_owner(sql, owner.session, owner.owner, LOCK_WAIT);
    while (lock_table_next(sql, s, &wanted))
        add_holders(sql, &wanted, a);
    sql_done(s);
}

static bool would_deadlock(struct sql *sql, const struct lock_row *wanted)
{
    struct awaited a = {0};
    add_holders(sql, wanted, &a);
    for (uint32_t i = 0; i < a.count; i++) {
        if (is_same_owner(&a.owners[i], wanted))
            return true;
        add_awaited_by(sql, a.owners[i], &a);
    }
    return false;
}

/* ---- Waiting ---- */

static void end_wait(struct txn *t, struct lock_row wait)
{
    struct lock_row found;
    wait.kind = LOCK_WAIT;
    while (t->sql->error == 0 && lock_table_find(t->sql, &wait, wait.first, wait.last, &found))
        lock_table_remove(t, &found);
}

static int begin_wait(struct txn *t, struct lock_row wanted)
{
    if (wanted.kind == LOCK_WHOLE)
        return -EAGAIN;
    if (would_deadlock(t->sql, &wanted))
        return -EDEADLK;
    wanted.kind = LOCK_WAIT;
    lock_table_add(t, &wanted);
    return -EAGAIN;
}

/* ---- LOCK and UNLOCK ---- */

/* With those of a -shm file those of its database go, too. */
static void note_unlocked(struct txn *t, uint64_t ino, struct store_result *r)
{
    r->unlocked = shm_names_has(t->sql, ino) ? STORE_ANY_INO : ino;
}

int locks_take(struct txn *t, const struct command *c, struct store_result *r)
{
    struct lock_row held, wanted = row_of(c);
    bool waits = c->mode & COMMAND_LOCK_WAITS;
    if (!is_range(c))
        return -EINVAL;
    if (waits)
        end_wait(t, wanted);
    /* flock(2) gives the old lock up before it asks for another: two that share one may both. */
    if (wanted.kind == LOCK_WHOLE && release(t, &wanted))
        note_unlocked(t, c->ino, r);
    if (find_conflict(t->sql, &wanted, &held))
        return waits ? begin_wait(t, wanted) : -EAGAIN;
    if (lock_table_is_full(t->sql, &wanted))
        return -ENOLCK;
    if (release(t, &wanted))
        note_unlocked(t, c->ino, r);
    add_merged(t, wanted);
    return 0;
}

int locks_lock(struct txn *t, const struct command *c, struct store_result *r)
{
    struct inode inode;
    int status = locks_take(t, c, r);
    bool waits = status == -EAGAIN && (c->mode & COMMAND_LOCK_WAITS);
    if (status == 0 || waits) /* which ends with the lease, too */
        r->offset = lock_leases_begin(t, c->session);
    if (status == 0 && !shm_names_has(t->sql, c->ino) && tree_get(t, c->ino, &inode))
        r->attr = inode.attr;
    return status;
}

int locks_unlock(struct txn *t, const struct command *c, struct store_result *r)
{
    struct lock_row range = row_of(c);
    if (!is_range(c))
        return -EINVAL;
    if (c->mode & COMMAND_LOCK_WAITS)
        end_wait(t, range);
    else if (splits(t->sql, &range) && lock_table_is_full(t->sql, &range))
        return -ENOLCK;
    else if (release(t, &range))
        note_unlocked(t, c->ino, r);
    return 0;
}
