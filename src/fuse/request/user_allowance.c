/* SPDX-License-Identifier: MIT */
#include "fuse/request/user_allowance.h"

#include <assert.h>

#include "base/memory.h"

enum { KIB = 1024, USER_BYTES = 64 * KIB * KIB, SHARED_BYTES = 256 * KIB * KIB };

/*
 * Slots, waits and unknown calls, root's and the shared ones together, must leave part of the
 * kernel's background queue free (connection.c). The last two may last for ever, so there no user
 * is spared.
 */
static const struct limits {
    size_t small;  /* an allowance of up to this much is always covered */
    size_t little; /* a user with up to this much is exempt from `shared` */
    size_t user;
    size_t shared;
} limits[ALLOWANCE_KINDS] = {
    [ALLOWANCE_TEXTS] = {.small = ALLOWANCE_SMALL_BYTES,
                         .little = (size_t)256 * KIB,
                         .user = USER_BYTES,
                         .shared = SHARED_BYTES},
    [ALLOWANCE_TRANSFERS] = {.little = (size_t)256 * KIB,
                             .user = USER_BYTES,
                             .shared = SHARED_BYTES},
    [ALLOWANCE_SLOTS] = {.little = 2, .user = 1024, .shared = 2048},
    [ALLOWANCE_WAITS] = {.user = 256, .shared = 512},
    [ALLOWANCE_UNKNOWN_CALLS] = {.user = 1024, .shared = 1024},
};

struct allowance_user {
    struct map_link link; /* by uid */
    struct allowances *all;
    size_t open_count;
    size_t held[ALLOWANCE_KINDS];
};

static bool is_root(const struct allowance_user *user)
{
    return user->link.key == 0;
}

static struct allowance_user *get_user(struct allowances *all, uint32_t uid)
{
    struct allowance_user *user =
        map_entry(map_find(&all->users, uid), struct allowance_user, link);
    if (user)
        return user;
    user = memory_alloc(sizeof(*user));
    *user = (struct allowance_user){.all = all};
    map_insert(&all->users, uid, &user->link);
    return user;
}

void user_allowance_open(struct allowance *a, struct allowances *all, uint32_t uid,
                         enum allowance_kind kind)
{
    *a = (struct allowance){.user = get_user(all, uid), .kind = kind};
    a->user->open_count++;
}

void user_allowance_close(struct allowance *a)
{
    struct allowance_user *user = a->user;
    if (!user)
        return;
    user_allowance_charge(a, 0);
    a->user = NULL;
    if (--user->open_count > 0)
        return;
    assert(user->held[a->kind] == 0);
    map_remove(&user->all->users, &user->link);
    memory_free(user);
}

bool user_allowance_covers(const struct allowance *a, size_t amount)
{
    const struct allowance_user *user = a->user;
    const struct limits *limit = &limits[a->kind];
    if (amount <= limit->small || amount <= a->amount)
        return true;
    size_t more = amount - a->amount, held = user->held[a->kind] + more;
    return held <= limit->user && (is_root(user) || held <= limit->little ||
                                   user->all->shared[a->kind] + more <= limit->shared);
}

void user_allowance_charge(struct allowance *a, size_t amount)
{
    size_t *held = &a->user->held[a->kind], *shared = &a->user->all->shared[a->kind];
    assert(*held >= a->amount);
    *held = *held - a->amount + amount;
    if (!is_root(a->user))
        *shared = *shared - a->amount + amount;
    a->amount = amount;
}
