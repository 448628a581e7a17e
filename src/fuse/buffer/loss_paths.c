/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_paths.h"

#include "base/clock.h"
#include "base/stretch.h"
#include "fuse/buffer/loss_processes.h"

enum { WALK_US = 2000 * 1000 }; /* from a loss until the last request of an earlier walk arrives */

void loss_paths_note_lookup(struct buffer *b, pid_t thread)
{
    if (b->losses)
        last_walk_note(&b->losses->lookups, (uint64_t)thread, clock_boot_us());
}

int loss_paths_check(struct buffer *b, uint32_t volume, pid_t thread, uint64_t since_us)
{
    if (!b->losses || !thread)
        return 0;
    const uint64_t arrived_us = clock_boot_us() - (clock_mono_us() - since_us);
    loss_record_for_each (loss, losses_record(b)) {
        if (loss->volume != volume || arrived_us > loss->at_us + stretched(WALK_US) ||
            last_walk_peek(&b->losses->lookups, (uint64_t)thread) >= loss->at_us)
            continue;
        loss_paths_note_lookup(b, thread); /* the next walk may need none, as through /proc */
        return -ESTALE;
    }
    return 0;
}
