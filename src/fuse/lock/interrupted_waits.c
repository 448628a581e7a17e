/* SPDX-License-Identifier: MIT */
#include "fuse/lock/interrupted_waits.h"

#include <xxhash.h>

#include "base/memory.h"
#include "fuse/lock/held_locks.h"

struct interrupted_wait {
    struct map_link link; /* in held_locks.interrupted */
    struct mount *mount;
    struct timer expiry;
    uint64_t place;
};

/* A collision would only change the order of two waiters. */
static uint64_t key_of(const struct lock_request *l)
{
    const struct command *c = &l->lock;
    const uint64_t wait[] = {(uint64_t)l->request.caller,
                             c->owner,
                             c->ino,
                             c->offset,
                             c->size,
                             c->mode & (COMMAND_LOCK_EXCLUSIVE | COMMAND_LOCK_WHOLE)};
    return XXH3_64bits(wait, sizeof(wait));
}

static void forget(struct interrupted_wait *wait)
{
    map_remove(&wait->mount->locks->interrupted, &wait->link);
    timer_stop(&wait->expiry);
    memory_free(wait);
}

static void on_expiry(struct timer *timer)
{
    forget(map_entry(timer, struct interrupted_wait, expiry));
}

void interrupted_waits_add(const struct lock_request *l, uint64_t place)
{
    struct mount *m = l->request.mount;
    struct interrupted_wait *wait = memory_alloc(sizeof(*wait));
    *wait = (struct interrupted_wait){
        .mount = m, .expiry = {.expired = on_expiry, .behind_requests = true}, .place = place};
    map_insert(&m->locks->interrupted, key_of(l), &wait->link);
    timer_start(m->timers, &wait->expiry, TIMER_1_S);
}

uint64_t interrupted_waits_take(const struct lock_request *l)
{
    struct map_link *link = map_find(&l->request.mount->locks->interrupted, key_of(l));
    if (!link)
        return 0;
    struct interrupted_wait *wait = map_entry(link, struct interrupted_wait, link);
    uint64_t place = wait->place;
    forget(wait);
    return place;
}

void interrupted_waits_free(struct mount *m)
{
    map_for_each (link, &m->locks->interrupted)
        forget(map_entry(link, struct interrupted_wait, link));
    map_close(&m->locks->interrupted);
}
