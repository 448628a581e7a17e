/* SPDX-License-Identifier: MIT */
/*
 * event_file.h - .raft/events and .raft/events@INDEX: a line for each event, for ever.
 *
 *     mount_event() -> the ring -> READ, now or once there is something to read
 *
 * .raft/updates is another view of the same ring, in which a rewrite has one line, at its end.
 *
 * A descriptor has a place in the ring of its own. Where that is gone, the reader is told
 * `compacted INDEX`, and goes on with the first event that is still there. A READ gives whole lines
 * as far as there is room; what is left of them is the next one's.
 *
 * The store tells events once it has read all names. An OPEN starts that, and so does a
 * READ after a snapshot has taken the tree's place. While the file is not open, the store goes on
 * until the ring has nothing left that the last reader could come back for.
 *
 * Readers are woken 10 ms after an event, together with all that has come by then: a process that
 * wakes up for each change would take a third of a writer's speed on a small machine.
 *
 * Who reads learns of a path only if they could list it: all directories above it, as they are when
 * it is read. Of what was in a directory that is gone since, only root learns. To check that takes
 * a look into /proc and at the store, so another thread does it; root's lines need none.
 *
 * A READ that waits is answered with EINTR at any signal, and with the end of the file when the
 * mount ends.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_EVENT_FILE_H
#define RAFTFS_FUSE_EVENT_FILE_H

#include <fuse_lowlevel.h>

#include "base/list.h"
#include "fuse/request/timer.h"
#include "fuse/special/event_ring.h"

struct handle;
struct mount;
struct request;

struct events {
    struct event_ring ring;
    struct list waiting; /* READs */
    struct timer wake;   /* see above */
    uint32_t readers;    /* who have it open, or are about to */
    uint64_t left;       /* the next place when the last of them closed it */
    bool ended;          /* a READ waits no more */
};

/* One descriptor. */
struct event_reader {
    uint64_t from;  /* of lower indexes it wants to know nothing */
    uint64_t place; /* in the ring */
    enum event_hidden skips;
    char *rest; /* of lines that a READ had no room for */
    size_t rest_bytes;
    size_t rest_start;
};

void event_file_init(struct mount *m);
void event_file_close(struct mount *m);

void event_file_open(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi);
void event_file_release(struct handle *handle);
void event_file_read(struct request *r);

/* Whether a READ need not wait; it may then find that its caller may see nothing of it. */
bool event_file_is_ready(const struct mount *m, struct event_reader *reader);

/* The mount ends: READs that wait get the end of the file. */
void event_file_leave(struct mount *m);

#endif
