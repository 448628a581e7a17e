/* SPDX-License-Identifier: MIT */
#include "fuse/cache/prune.h"

#include <errno.h>
#include <linux/fuse.h>
#include <string.h>
#include <unistd.h>

#include "base/debug_assert.h"
#include "base/thread.h"

/* FUSE protocol 7.45, which Debian 12's headers and libfuse predate. */
enum { NOTIFY_PRUNE = 9 };

struct notification {
    struct fuse_out_header header;
    uint32_t count;
    uint32_t reserved[3];
    uint64_t nodeids[PRUNE_BATCH];
};

int prune_send(int fuse_fd, const uint64_t nodeids[PRUNE_BATCH])
{
    debug_assert(thread_acts_as("notifier") || thread_acts_as("relay"));
    struct notification n = {.header = {.len = sizeof(n), .error = NOTIFY_PRUNE},
                             .count = PRUNE_BATCH};
    memcpy(n.nodeids, nodeids, sizeof(n.nodeids));
    return write(fuse_fd, &n, sizeof(n)) < 0 ? -errno : 0;
}
