/* SPDX-License-Identifier: MIT */
/*
 * channel.h - the kernel's requests, as the loop reads them from /dev/fuse.
 *
 * Each is served within the call that reads it, or goes on when its answer comes; none blocks the
 * next. The changes of one turn of the loop share their messages and syncs, and leave at its end.
 * So a turn ends when no request waits, and otherwise after a number of them that grows with the
 * changes under way: readers keep a lone writer waiting only briefly, and many writers, each of
 * which needs seven requests for one `echo`, do not pay for a sync every second write.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_CHANNEL_H
#define RAFTFS_FUSE_CHANNEL_H

#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <uv.h>

struct mount;

struct channel {
    uv_poll_t poll;
    struct fuse_buf buf;
    uint32_t read_since_due; /* requests, since a timer waits for those before it */
    uint64_t requests;       /* read until now */
    bool open;
};

void channel_open(struct mount *m);

/* Reads no more; gives the handle back to the loop. */
void channel_close(struct mount *m);

/* Reads what is there, as far as a turn goes. A timers' read_requests; ctx is the mount. */
void channel_read(void *ctx);

#endif
