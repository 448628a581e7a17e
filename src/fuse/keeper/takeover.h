/* SPDX-License-Identifier: MIT */
/*
 * takeover.h - a new daemon goes on with the mount that a keeper holds (keeper.h).
 *
 * It is an ordinary start, with a new session. But the ledger is turned into a handover, and that
 * is restored as in a restart in place: before the loop runs, so the mount sees every change that
 * the store has yet to apply.
 *
 *     a request in flight   is served again, once, if it changes nothing; else it gets ETIMEDOUT
 *     an open file          goes on; with a lock it is lost (fence/fence.h). It is stale
 *                           (takeover_admission.h) if it is special or removed, has a deferred
 *                           change, or is in the middle of a rewrite
 *     a view                goes on without its value, so it gives ESTALE if the file has changed
 *     the kernel's cache    is checked against the tree, as after a snapshot
 *     inotify watches       are told of all that may not have been replayed
 *
 * The old ledger is only read, and stays with the keeper until a complete new one replaces it. So a
 * kill at any step leaves the takeover to the next daemon.
 *
 * A mount is *given up* if its inode numbers may mean other files now, or if it is not what this
 * daemon would mount. It is detached then, and the daemon mounts afresh. The new mount still sends
 * the old one's buffered changes (buffer/delegation.h).
 *
 * Thread: the main one, before the loop runs.
 */
#ifndef RAFTFS_FUSE_KEEPER_TAKEOVER_H
#define RAFTFS_FUSE_KEEPER_TAKEOVER_H

#include "formats/handover.h"
#include "fuse/mount_types.h"

struct ledger;
struct ledger_request;
struct mount;
struct mount_options;

struct takeover {
    struct ledger *ledger;           /* the dead daemon's */
    struct ledger_request *requests; /* copies of its unanswered ones, oldest first */
    size_t request_count;
    struct handover handover;
};

/* Whether a keeper has a mount that this daemon can take over. Gives up any other, and sets
 * *given_up to its ledger if that can be read. */
bool takeover_is_due(const struct mount_options *options, struct ledger **given_up);

/* Fills in t->handover. False: the mount is gone by now. */
bool takeover_begin(struct takeover *t, const struct mount_options *options);

/* Once that is restored: adds what a handover cannot say, and records the requests. */
void takeover_restore(struct takeover *t, struct mount *m);

/* Once the keeper has the new ledger: serves or fails the requests. */
void takeover_end(struct takeover *t, struct mount *m);

/* For mount_is_kept() and mount_was_kept_with_other_key() of mount.h. */
int takeover_finds_mount(const char *dir, const char *mountpoint, char why[MOUNT_WHY_BYTES]);
bool takeover_finds_other_key(const struct mount_options *options);

#endif
