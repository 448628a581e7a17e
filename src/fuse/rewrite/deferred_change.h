/* SPDX-License-Identifier: MIT */
/*
 * deferred_change.h - one deferred change, for the files that implement deferred.h.
 *
 * Its handle owns it. Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_DEFERRED_CHANGE_H
#define RAFTFS_FUSE_REWRITE_DEFERRED_CHANGE_H

#include <errno.h>

#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/deferred_index.h"

/* Whether the change must still be committed for its handle. */
enum duty {
    DUTY_OWED,     /* the program believes that it has happened: a failed commit is repeated */
    DUTY_REPORTED, /* a call on the handle reports whether it fails, so close drops it */
    DUTY_CLOSING,  /* a close(2) has reported its failure, and any further one tries again */
    DUTY_LEAVING,  /* RELEASE has come: every request waits, and the handle is closed afterwards */
};

struct deferred {
    struct handle *handle;
    enum duty duty;
    struct deferred *next; /* on the same inode */
    struct timer deadline;
    struct list_link of_mount;
    struct list_link of_leaving; /* with DUTY_LEAVING */
    struct list held;            /* waiters that fail only if the cluster does */
    struct list needing;         /* requests that fail with its commit */
    uint64_t due_us;             /* its first deadline */
    uint64_t refused_us;         /* when its commit was last refused */
    uint64_t lease;              /* of this node's locks, when the file was opened */
    uint64_t loss_mark;          /* likewise (fence/resend_rules.h) */
    bool is_repeated;            /* the store has refused it for its lease number */
    struct command_caller caller;
    uint64_t version; /* what its open found, and it may destroy */
    bool found_empty; /* that version, so any change overtakes it */
    bool meets_value; /* the file has a later one without parts, which has not overtaken it */
    bool is_paged;    /* the kernel has read pages since; the open had dropped all others */

    /* deferred_index.h */
    struct deferred_member opened;
    struct deferred_member closed;
    struct list_link before_unlocks;

    struct deferred_creation *creation; /* deferred_handover.c; or NULL */

    /* When it is committed alone. */
    bool claims;
    bool yields; /* to every later change, since close(2) has returned */
    struct waiter turn;
    uint64_t queued_ms; /* for the cluster's turn, since the inode's progress was */
    uint32_t progress;
};

static inline enum deferred_state state_of(const struct deferred *d)
{
    return d->handle->rewrite.deferred_state;
}

static inline void step(struct deferred *d, enum deferred_event event)
{
    deferred_step(&d->handle->rewrite.deferred_state, event);
    handle_record(d->handle);
}

static inline enum deferred_event event_of(int status)
{
    if (status == 0)
        return DEFERRED_ON_SUCCESS;
    return status == -ETIMEDOUT || status == -EINTR ? DEFERRED_ON_TIMEOUT : DEFERRED_ON_FAILURE;
}

/* ---- deferred.c ---- */

/* Takes the caller's groups over. */
struct deferred *deferred_add(struct handle *handle, const struct command_caller *caller,
                              enum timer_delay deadline);

/* Frees it, unless it is being committed. Requests that it holds go on. */
void deferred_drop(struct deferred *d);

bool deferred_is_overtaken(const struct deferred *d);
void deferred_overtake_others(const struct handle *handle, uint64_t version);

/* Makes `command`, which empties the file, name what it may destroy. */
void deferred_limit(const struct deferred *d, struct command *command);

/* After STORE_CHANGED. False: it cannot count as having come first, so it must not be dropped. */
bool deferred_yield(struct deferred *d);

/* A command that changes nothing, and gives the file's attributes. */
struct command deferred_probe_command(const struct deferred *d);

/* Around a commit, alone or carried. `error` is for the waiters; with 0 they look again. */
void deferred_begin_commit(struct deferred *d);
void deferred_finish_commit(struct deferred *d, enum deferred_event event, int error);

/* If the commit ends at once, the requests that it holds are resumed before this returns. */
void deferred_commit_alone(struct deferred *d);

/* ---- deferred_handover.c ---- */

/* The next command of d->creation. It points into that. */
struct command deferred_creation_command(struct deferred *d);

/* ---- deferred_wait.c ---- */

/* `queue` is d->held or d->needing. After the second, the request fails if its wait does. */
void deferred_park(struct deferred *d, struct request *r, struct list *queue);
void deferred_park_and_commit(struct deferred *d, struct request *r, struct list *queue);

/* For a change of the content or the attributes. */
bool deferred_hold_change(struct deferred *d, struct request *r);

#endif
