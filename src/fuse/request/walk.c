/* SPDX-License-Identifier: MIT */
#include "fuse/request/walk.h"

#include <string.h>

void walk_note(struct walk *walk, uint64_t walker, uint64_t value)
{
    struct walk_record *set = walk->sets[walker % WALK_SETS];
    if (walker == 0)
        return;
    (void)walk_take(walk, walker);
    memmove(set + 1, set, (WALK_WAYS - 1) * sizeof(*set));
    set[0] = (struct walk_record){walker, value};
}

uint64_t walk_take(struct walk *walk, uint64_t walker)
{
    struct walk_record *set = walk->sets[walker % WALK_SETS];
    for (unsigned i = 0; i < WALK_WAYS && set[i].walker; i++) {
        if (set[i].walker != walker)
            continue;
        uint64_t value = set[i].value;
        memmove(set + i, set + i + 1, (WALK_WAYS - 1 - i) * sizeof(*set));
        set[WALK_WAYS - 1] = (struct walk_record){0};
        return value;
    }
    return 0;
}
