/* SPDX-License-Identifier: MIT */
#include "ctl/history/owners.h"

#include <grp.h>
#include <pwd.h>
#include <stdio.h>

enum { SLOTS = 64 };

struct slot {
    bool is_filled;
    uint32_t id;
    char name[OWNERS_NAME_BYTES];
};

static const char *find(struct slot cache[SLOTS], uint32_t id, const char *(*look_up)(uint32_t))
{
    struct slot *slot = &cache[id % SLOTS];
    if (!slot->is_filled || slot->id != id) {
        *slot = (struct slot){.is_filled = true, .id = id};
        snprintf(slot->name, sizeof(slot->name), "%s", look_up(id));
    }
    return slot->name[0] ? slot->name : nullptr;
}

static const char *look_up_user(uint32_t uid)
{
    const struct passwd *entry = getpwuid(uid);
    return entry ? entry->pw_name : "";
}

static const char *look_up_group(uint32_t gid)
{
    const struct group *entry = getgrgid(gid);
    return entry ? entry->gr_name : "";
}

const char *owners_user(uint32_t uid)
{
    static struct slot cache[SLOTS];
    return find(cache, uid, look_up_user);
}

const char *owners_group(uint32_t gid)
{
    static struct slot cache[SLOTS];
    return find(cache, gid, look_up_group);
}
