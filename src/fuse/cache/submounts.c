/* SPDX-License-Identifier: MIT */
#include "fuse/cache/submounts.h"

#include <string.h>

#include "base/array_items.h"
#include "host/mountinfo.h"

/* The raftfs's own mount, or a bind mount of a part of it. */
struct tree_mount {
    unsigned long id;
    bool is_beneath; /* its root is */
};

static bool has_component(const char *path, const char *name)
{
    const size_t bytes = strlen(name);
    for (const char *at = strchr(path, '/'); at; at = strchr(at + 1, '/'))
        if (strncmp(at + 1, name, bytes) == 0 && (at[1 + bytes] == '/' || at[1 + bytes] == '\0'))
            return true;
    return false;
}

static struct array find_tree_mounts(dev_t device, const char *name)
{
    struct array found = {0};
    struct mountinfo mounts;
    for (mountinfo_open(&mounts); mountinfo_next(&mounts);)
        if (mounts.device == device)
            *array_add(struct tree_mount, &found) =
                (struct tree_mount){mounts.id, has_component(mounts.root, name)};
    mountinfo_close(&mounts);
    return found;
}

/* In two passes, because a mount that was moved may be listed before its parent. */
bool submounts_lie_beneath(dev_t device, const char *name)
{
    struct array parents = find_tree_mounts(device, name);
    struct mountinfo mounts;
    bool found = false;
    for (mountinfo_open(&mounts); !found && mountinfo_next_any(&mounts);)
        array_for_each (const struct tree_mount, parent, &parents)
            found |= parent->id == mounts.parent &&
                     (parent->is_beneath || has_component(mounts.dir, name));
    mountinfo_close(&mounts);
    array_free(&parents);
    return found;
}
