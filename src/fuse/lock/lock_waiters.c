/* SPDX-License-Identifier: MIT */
#include "fuse/lock/lock_waiters.h"

void lock_waiters_add(struct request *r)
{
    r->next_held = r->mount->locks.waiting;
    r->mount->locks.waiting = r;
    request_wait(r, REQUEST_WAITS);
}

void lock_waiters_remove(struct request *r)
{
    struct request **at = &r->mount->locks.waiting;
    while (*at != r)
        at = &(*at)->next_held;
    *at = r->next_held;
    r->wait = REQUEST_RUNS;
}

/* Takes those that wait for this file's locks off the list, the oldest first. */
static struct request *take_waiting(struct mount *m, uint64_t ino)
{
    struct request *taken = NULL;
    for (struct request **at = &m->locks.waiting; *at;) {
        struct request *r = *at;
        if (ino != STORE_ANY_INO && r->lock.ino != ino) {
            at = &r->next_held;
            continue;
        }
        *at = r->next_held;
        r->next_held = taken;
        taken = r;
    }
    return taken;
}

/*
 * Whether `r` is refused for certain while `first`, which asks before it, has or wants its lock. So
 * that each UNLOCK lets one of many equal requests ask, and not all of them.
 */
static bool is_in_vain(const struct request *r, const struct request *first)
{
    const struct command *a = &first->lock, *b = &r->lock;
    return a->ino == b->ino && (a->mode & b->mode & COMMAND_LOCK_EXCLUSIVE) &&
           (a->mode & COMMAND_LOCK_WHOLE) == (b->mode & COMMAND_LOCK_WHOLE) &&
           b->offset <= a->offset && a->size <= b->size && !held_locks_has_any(r);
}

/* `all`: one that has asked meanwhile has failed, so those behind it are to ask, too. */
static void resume(struct mount *m, uint64_t ino, bool all)
{
    struct request *first = NULL, *asking = NULL, **last = &asking, *next;
    for (struct request *r = take_waiting(m, ino); r; r = next) {
        next = r->next_held;
        if (!all && first && is_in_vain(r, first)) {
            lock_waiters_add(r);
            continue;
        }
        if (!first || first->lock.ino != r->lock.ino)
            first = r;
        r->wait = REQUEST_RUNS;
        r->next_held = NULL;
        *last = r;
        last = &r->next_held;
    }
    for (; asking; asking = next) {
        next = asking->next_held;
        asking->then(asking);
    }
}

void lock_waiters_resume(struct mount *m, uint64_t ino)
{
    resume(m, ino, false);
}

void lock_waiters_resume_all(struct mount *m, uint64_t ino)
{
    resume(m, ino, true);
}
