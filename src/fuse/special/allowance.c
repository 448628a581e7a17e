/* SPDX-License-Identifier: MIT */
#include "fuse/special/allowance.h"

#include <assert.h>

#include "base/memory.h"

struct allowance_user {
    struct list_link link;
    struct allowances *all;
    uint32_t uid;
    size_t handles;
    size_t bytes;
};

void allowances_init(struct allowances *all)
{
    list_init(&all->users);
    all->shared_bytes = 0;
}

static struct allowance_user *get_user(struct allowances *all, uint32_t uid)
{
    list_for_each_entry (struct allowance_user, user, &all->users, link)
        if (user->uid == uid)
            return user;
    struct allowance_user *user = memory_alloc(sizeof(*user));
    *user = (struct allowance_user){.all = all, .uid = uid};
    list_push_back(&all->users, &user->link);
    return user;
}

void allowance_open(struct allowance *a, struct allowances *all, uint32_t uid)
{
    *a = (struct allowance){.user = get_user(all, uid)};
    a->user->handles++;
}

void allowance_close(struct allowance *a)
{
    allowance_charge(a, 0);
    if (--a->user->handles > 0)
        return;
    assert(a->user->bytes == 0);
    list_remove(&a->user->link);
    memory_free(a->user);
}

bool allowance_covers(const struct allowance *a, size_t bytes)
{
    const struct allowance_user *user = a->user;
    if (bytes <= ALLOWANCE_SMALL_BYTES || bytes <= a->bytes)
        return true;
    size_t more = bytes - a->bytes;
    return user->bytes + more <= ALLOWANCE_USER_BYTES &&
           (user->uid == 0 || user->bytes + more <= ALLOWANCE_LITTLE_BYTES ||
            user->all->shared_bytes + more <= ALLOWANCE_SHARED_BYTES);
}

void allowance_charge(struct allowance *a, size_t bytes)
{
    struct allowance_user *user = a->user;
    assert(user->bytes >= a->bytes);
    user->bytes = user->bytes - a->bytes + bytes;
    if (user->uid != 0)
        user->all->shared_bytes = user->all->shared_bytes - a->bytes + bytes;
    a->bytes = bytes;
}
