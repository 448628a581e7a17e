/* SPDX-License-Identifier: MIT */
/*
 * ledger_updates.h - keeps a mount's counters and requests current in its ledger (ledger.h).
 *
 * Open files (file/handle.h) and the kernel's cache (cache/kernel_cache_record.h) write their own
 * entries. Nothing here makes a system call of its own. Without -o linger there is no ledger, and
 * nothing is recorded.
 *
 * Thread: the loop's, while the mount is served; before and after that, the main one.
 */
#ifndef RAFTFS_FUSE_KEEPER_LEDGER_UPDATES_H
#define RAFTFS_FUSE_KEEPER_LEDGER_UPDATES_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/map.h"

struct fuse_in_header;
struct fuse_out_header;
struct handover;
struct ledger_request;
struct ledger_view;
struct mount;
struct mount_options;

/* A mount's. */
struct ledger_updates {
    struct map requests;             /* unanswered, by FUSE's `unique` */
    _Atomic(uint64_t) changed_index; /* of the last change that may be visible; any thread */
    atomic_bool leaves_mount;        /* this daemon is stopping, and the mount will linger */
    uint64_t inherited_index; /* that the store has to reach (takeover_admission.h); 0: it has */
    pid_t inherited_replayer;
};

/* What a mount can only be taken over with. */
uint64_t ledger_updates_pid_namespace(void);
uint64_t ledger_updates_options_hash(const struct mount_options *options);

/* Fills in the head, once any handover is restored. */
void ledger_updates_begin(struct mount *m, const struct mount_options *options);
void ledger_updates_note_init(struct mount *m, const struct fuse_in_header *init);

/* The counters, alone or with the numbering. Every reply records both. */
void ledger_updates_note_counters(struct mount *m);
void ledger_updates_note_progress(struct mount *m);

/*
 * Starts this program as a child that uses the mount, so that a keeper can free it (keeper.h). It
 * reads `input`, or nothing with -1. Works without a ledger, too. 0 or a negative errno. Any
 * thread.
 */
int ledger_updates_spawn(struct mount *m, char *const argv[], int input, pid_t *child);

/* An epoch has begun. */
void ledger_updates_note_epoch(struct mount *m);

/* The kernel is about to be given an inode of a snapshot (1), or has forgotten some (0). */
void ledger_updates_note_snapshot(struct mount *m, unsigned tree, unsigned more_lookups);

/* ---- Requests ---- */

/* As read(2) of /dev/fuse. */
ssize_t ledger_updates_read(struct mount *m, int fd, void *out, size_t bytes);

/* Those that an earlier daemon has read: one that died, or the predecessor. */
void ledger_updates_add_repeated(struct mount *m, const struct fuse_in_header *in);
void ledger_updates_add_handed_over(struct mount *m, const struct handover *h);

/* The READ that is being served is about to move or end this view. */
void ledger_updates_note_read(struct mount *m, const struct ledger_view *view);

/* This OPEN is about to empty its file, so no later daemon may repeat it. */
void ledger_updates_note_truncation(struct mount *m, uint64_t unique);

/*
 * Before a reply. Returns the entry, or NULL, for ledger_remove() once the reply is written. A
 * daemon that leaves its mount sends no ENOTCONN: that becomes ETIMEDOUT, or *is_withheld is set,
 * and the next daemon serves the request.
 */
struct ledger_request *ledger_updates_end_request(struct mount *m, struct fuse_out_header *out,
                                                  bool *is_withheld);

/* Once serving has ended in good order: what is left has killed no daemon, and may be repeated. */
void ledger_updates_note_left(struct mount *m);

#endif
