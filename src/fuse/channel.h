/* SPDX-License-Identifier: MIT */
/*
 * channel.h - reads FUSE requests from /dev/fuse on the event loop.
 *
 * A request is served within the call that reads it, or resumed when its result arrives; none
 * blocks the next. The changes of one loop iteration are sent at its end, and share messages and
 * syncs. An iteration ends when no request is waiting, or else after a number of requests that
 * grows with the changes in flight. So readers delay a single writer only briefly, and many
 * writers, each of which needs seven requests for one `echo`, do not pay for a sync every second
 * write.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_CHANNEL_H
#define RAFTFS_FUSE_CHANNEL_H

#include <fuse_lowlevel.h>
#include <stdatomic.h>
#include <uv.h>

#include "fuse/request/timer.h"

struct mount;

struct channel {
    uv_poll_t poll;
    struct fuse_buf buf;
    uint32_t read_since_due; /* requests read since a timer became due */
    atomic_bool gone;        /* the mount was taken away, or is being so; any thread */
    void (*on_unmounted)(void *ctx);
    void *ctx;
};

void channel_open(struct mount *m);

void channel_set_paused(struct mount *m, bool paused);

/* The *backlog* is what is read between these two. The second reads all that waits. */
void channel_begin_backlog(struct mount *m);
void channel_end_backlog(struct mount *m);

/* For each request that is read, also if it is held. True: it is the backlog's. */
bool channel_note_backlog(struct mount *m, uint64_t unique);

/* Serves a request that was held, or that the predecessor has read. */
void channel_serve(struct mount *m, const void *request, size_t bytes);

/* Stops reading and closes the libuv handle. */
void channel_close(struct mount *m);

/* Reads up to one iteration's requests. The timers' read_requests callback; ctx is the mount. */
void channel_read(void *ctx);

#endif
