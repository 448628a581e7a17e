/* SPDX-License-Identifier: MIT */
/*
 * replay.h - which system calls make the kernel raise the events of a remote change.
 *
 *     replay_change() -> replayer's system call -> kernel -> replayer_answers.c
 *                     -> kernel -> inotify event
 *
 * The replayer (replayer.h) is started on demand, and again if it has exited. replayer_answers.c
 * shows it names as they were before the change, so that its call succeeds. That is refused where
 * it would harm a local program; the nearest events that can be raised are raised instead. A file's
 * own watches need no real name: the replayer is shown the file in the *scratch directory*, which
 * no other process sees. That is done for any file, since the last scan may have missed its watch.
 *
 * A write that is part of a rewrite or of its stream (store/apply/rewrites.h) gives IN_MODIFY, and
 * the close IN_CLOSE_WRITE. Any other write gives both, because its close(2) is not replicated.
 *
 * Thread: the relay's, which waits for the replayer and for the store.
 */
#ifndef RAFTFS_FUSE_INOTIFY_REPLAY_H
#define RAFTFS_FUSE_INOTIFY_REPLAY_H

#include "store/store.h"

struct mount;
struct stale_inode;
struct relay;

/* A change without a name is replayed under the watched names that its inode has now. */
void replay_change(struct mount *m, const struct store_change *change);

/* Whether the inode has no name left. */
bool replay_is_gone(struct mount *m, uint64_t ino);

/*
 * Before the first replay on a mount with -o ro: makes its superblock writable. The mount and its
 * copies stay read-only. The thread that mounts.
 */
void replay_prepare_read_only(const char *mountpoint);

/* Stops the replayer, if there is one. */
void replay_stop(struct relay *relay);

/* Raises IN_DELETE_SELF on an inode of an earlier epoch (continuity/epoch.h). */
void replay_stale(struct mount *m, const struct stale_inode *inode);

#endif
