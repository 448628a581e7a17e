/* SPDX-License-Identifier: MIT */
#include "node/status/watches/key_watch.h"

#include <string.h>

#include "base/shrink.h"

static constexpr uint32_t GRACE_US = 10 * 60 * 1000 * 1000;

static bool contains(const struct key_ids *keys, const uint8_t id[KEY_ID_BYTES])
{
    for (uint32_t i = 0; i < keys->count; i++)
        if (memcmp(keys->list[i], id, KEY_ID_BYTES) == 0)
            return true;
    return false;
}

static bool is_subset(const struct key_ids *part, const struct key_ids *whole)
{
    for (uint32_t i = 0; i < part->count; i++)
        if (!contains(whole, part->list[i]))
            return false;
    return true;
}

bool key_watch_differ(const struct key_ids *a, const struct key_ids *b)
{
    return a && b && !(is_subset(a, b) && is_subset(b, a));
}

bool key_watch_update(struct key_watch *watch, const struct key_ids *own,
                      const struct member_details *members, uint32_t count, uint64_t now_us)
{
    bool differ = false;
    for (uint32_t i = 0; i < count; i++)
        differ = differ || key_watch_differ(own, members[i].keys);
    if (!differ)
        watch->since_us = 0;
    else if (!watch->since_us)
        watch->since_us = now_us;
    return differ && now_us - watch->since_us >= shrunk(GRACE_US);
}
