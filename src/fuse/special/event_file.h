/* SPDX-License-Identifier: MIT */
/*
 * event_file.h - .raft/events and .raft/events@INDEX: an endless stream with one line per event.
 *
 *     event_file_add() -> the ring -> READ, now or once there is something to read
 *
 * .raft/updates is another view of the same ring, in which a rewrite has one line, at its end.
 * .raft/timed-events@INDEX begins each line with its time.
 *
 * Each descriptor has its own position in the ring. If that was evicted, the reader gets `compacted
 * INDEX` and continues with the oldest remaining event. A READ returns as many lines as fit; the
 * next READ returns the rest of a partial line.
 *
 * The store emits events once it has built its index of names. An OPEN starts that, and so does a
 * READ after a snapshot was installed. After the last close, the store keeps emitting events until
 * the ring holds nothing that the last reader could resume from.
 *
 * Readers are woken 10 ms after an event, with all events that have arrived by then: a process that
 * wakes up for each change would cost a writer a third of its speed on a small machine.
 *
 * A reader sees a path only if both it and the opener may list all directories above it, by their
 * permissions at the time of the read. That check reads the store, so it runs on another thread.
 * Callers whose capabilities let them read everything need none, and only they see paths in a
 * directory that has since been removed.
 *
 * A blocked READ returns EINTR at any signal, and end of file at unmount.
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
struct handover;
struct mount;

struct events {
    struct event_ring ring;
    struct list waiting; /* READs */
    struct timer wake;   /* see above */
    uint32_t readers;    /* open descriptors, and OPENs in progress */
    uint64_t left;       /* the next place when the last of them closed it */
    bool ended;          /* a READ waits no more */
};

/* One descriptor. */
struct event_reader {
    uint64_t from;  /* events with a lower index are skipped */
    uint64_t place; /* in the ring */
    enum event_hidden skips;
    char *rest; /* lines that did not fit into the last READ */
    size_t rest_bytes;
    size_t rest_start;
};

void event_file_init(struct events *events);

void event_file_open(fuse_req_t req, uint64_t nodeid, struct fuse_file_info *fi);
void event_file_release(struct handle *handle);
void event_file_read(fuse_req_t req, uint64_t nodeid, size_t bytes,
                     const struct fuse_file_info *fi);

/* Whether a READ would not block; it may still find no event that its caller may see. */
bool event_file_is_ready(const struct mount *m, struct event_reader *reader);

/* At unmount: blocked READs get end of file. */
void event_file_leave(struct mount *m);

/* A restart in place keeps the ring, and each reader's place in it. */
void event_file_save_ring(struct mount *m, struct handover *h);
void event_file_save(const struct handle *handle, struct handover *h);
void event_file_restore_all(struct mount *m, const struct handover *h);

/* For mount_event(), mount_events_missed() and mount_events_rewound() of mount.h. */
void event_file_add(struct mount *m, struct event *event);
void event_file_note_gap(struct mount *m);
void event_file_note_rewind(struct mount *m);

#endif
