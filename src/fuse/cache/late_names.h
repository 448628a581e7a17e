/* SPDX-License-Identifier: MIT */
/*
 * late_names.h - invalidates a name without detaching a newer directory of that name.
 *
 * An invalidation names no inode, and waits in the queue and then for its directory's lock.
 * Meanwhile a program may make the name again and enter it. If the kernel then dropped the entry,
 * getcwd(2) would fail there, and mounts beneath it would go. So:
 *
 *     in the queue   If the name has become a directory that the tree has too, the entry is only
 *                    expired (FUSE_EXPIRE_ONLY), which detaches nothing.
 *     in the kernel  It cannot be withdrawn. A directory that gets the name now is *exposed*, and
 *                    its name is not cached. So chdir(2) and open(2) send LOOKUP and then GETATTR.
 *                    That waits for the invalidation and fails with ESTALE, and the kernel's
 *                    repeated walk attaches the directory again.
 *
 * The kernel repeats a call only once, and no request shows where the repetition ends. So a
 * chdir(2) fails if yet another directory on its path is exposed during the repetition. To let it
 * pass would also leave the thread's next chdir(2) unprotected.
 *
 * The LOOKUP could not wait, since it may hold the lock. Expiring alone would not do for an
 * outdated name: an older reply that the kernel takes afterwards revives it.
 */
#ifndef RAFTFS_FUSE_CACHE_LATE_NAMES_H
#define RAFTFS_FUSE_CACHE_LATE_NAMES_H

#include "fuse/cache/notify.h"
#include "fuse/request/request.h"

struct notifier;

/*
 * Waits for the directory's lock, and perhaps for the disk. If the name is only `suspect`, no
 * change is known to have outdated it. The thread of names, without the notifier's lock.
 */
void late_names_invalidate(struct mount *m, struct kernel_name name, bool suspect);

/* Since when a name in this directory is being dropped by the kernel; or 0. Any thread. */
uint64_t late_names_sent_us(struct mount *m, uint64_t dir);

/* Under the notifier's lock, as the kernel is given a name. True: it must not cache it. */
bool late_names_note_entry(struct notifier *n, struct kernel_name name, bool is_dir);

/* A gate before a GETATTR, which may be answered here. The loop's thread. */
bool late_names_hold(struct request *r);

#endif
