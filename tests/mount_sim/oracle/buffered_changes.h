/* SPDX-License-Identifier: MIT */
/*
 * buffered_changes.h - the changes that writers have accepted, and what has become of them.
 * src/fuse/buffer/README.md has the terms.
 *
 * Only the acceptance is observed inside the daemon. Its maker comes from the history, and its
 * landing from the log. The order of calls (files.c) checks the result, since each change that is
 * not lost must then show.
 *
 * For programs, a loss happens when the node's log reports it.
 */
#ifndef RAFTFS_MOUNT_SIM_BUFFERED_CHANGES_H
#define RAFTFS_MOUNT_SIM_BUFFERED_CHANGES_H

#include "cluster/log.h"
#include "machine/clock.h"
#include "schedule/history.h"

/* A delegation that the log has granted. */
struct grant {
    struct list_link link;
    int node;
    const char *volume; /* its path */
    const struct log_entry *take;
    const struct log_entry *end; /* the RETURN or REVOKE that has ended it, or NULL */
    uint64_t landed;             /* how many of its changes have */

    /* NULL: none is lost. Until `undone`, the writer shows them, and nothing later lands. */
    const struct accepted_change *first_lost;
    struct moment undone;
    uint64_t unmounted_us; /* when the next mount has taken the place of theirs; or NEVER */
};

struct accepted_change {
    struct list_link link;
    const struct grant *grant;
    uint64_t delegation, seq;
    enum command_op op;
    const struct process_record *maker; /* NULL: it only ends a rewrite */
    const struct call *call;            /* in which the maker's thread was, or NULL */
    struct moment at;
    bool is_certain;       /* false: its daemon was killed in the midst of accepting it */
    uint64_t committed_us; /* NEVER: it is lost */
    uint64_t shown_us;     /* when its node's store has shown that commit, or the loss */
};

/* One that a daemon has reported. If the daemon crashes then, the next one may report it again. */
struct loss {
    struct list_link link;
    int node;
    uint32_t volume_id;
    const struct grant *grant; /* NULL: nothing is lost */
    struct moment at;
    bool is_by_damage; /* of a spool, so that its makers are unknown */
};

/* Each list is in the order of time. */
extern struct list grants, accepted_changes, losses;

/* Any line of a daemon's log. */
void buffered_changes_note_report(const char *line);

/* After the run, and before any use of those. */
void buffered_changes_prepare(void);

static inline bool change_is_lost(const struct accepted_change *change)
{
    return change->committed_us == NEVER;
}

/* Whether its node has had a queue at some time during the call. */
bool call_meets_queue(const struct call *call);

/* The path of the volume that is buffered at the start and has this path, also as its root. */
const char *buffered_volume_of(const char *path);

/* When the node has had its first loss, or NOT_YET. Also during the run. */
struct moment losses_began_on(int node);

#endif
