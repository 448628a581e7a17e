/* SPDX-License-Identifier: MIT */
/*
 * fence_inquiry.h - an inquiry (caller/inquiry.h) that compares /proc with the mount's handles.
 *
 * It works on a copy of the handles, and reads /proc later. If a process opened a lost file in
 * between, its new descriptor would have no handle in the copy, and would count as lost. So such an
 * OPEN first *announces* its handle, which puts it into later copies, and then waits for the
 * inquiries that have earlier ones.
 *
 * A handle is announced only after its opener has been searched. Otherwise it could explain away a
 * lost descriptor that the opener has already (lost_descriptors.h).
 *
 * Ownership: as an inquiry's. The mount counts as running until `answered` has returned.
 * Thread: the loop's, but for `ask` and `destroy`.
 */
#ifndef RAFTFS_FUSE_FENCE_FENCE_INQUIRY_H
#define RAFTFS_FUSE_FENCE_FENCE_INQUIRY_H

#include "fuse/caller/inquiry.h"
#include "fuse/fence/lost_descriptors.h"

struct handle;
struct mount;
struct waiter;

struct fence_inquiry {
    struct inquiry inquiry;
    void (*ask)(struct fence_inquiry *q, struct holder_search *search);
    void (*answered)(struct fence_inquiry *q, bool known);
    void (*destroy)(struct fence_inquiry *q); /* or NULL */
    struct mount *mount;
    struct file_filter other_files; /* that the table keeps beside the lost ones; may be empty */

    /* fence_inquiry.c's; others may read them */
    struct lost_files files;
    const struct handle *through;
    bool saw_close;        /* of that handle, by its opener */
    struct list_link link; /* in the fence's, oldest first */
    struct list opens;     /* waiters for this one and all before it */
};

/* `through`: the handle of the request in question, or NULL. `user`: see inquiry_start(). */
void fence_inquiry_start(struct fence_inquiry *q, const struct handle *through, uid_t user);

/* Its opener has closed a descriptor of it, which running inquiries may still have seen. */
void fence_inquiry_note_close(const struct handle *handle);

/* Whether the handle's OPEN is unanswered, and has to announce it. */
bool fence_inquiry_needs_announcement(const struct handle *handle);

/* `waiter` is resumed, at once or later, when the OPEN may go on. */
void fence_inquiry_announce(struct handle *handle, struct waiter *waiter);

#endif
