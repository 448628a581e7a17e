/* SPDX-License-Identifier: MIT */
/*
 * mount_slot.h - connects a store to a mount that comes later, or never.
 *
 * The *slot* is the member's or client's pointer to its mount. The store's threads read it; the
 * main thread fills it.
 */
#ifndef RAFTFS_DAEMON_MOUNT_SLOT_H
#define RAFTFS_DAEMON_MOUNT_SLOT_H

#include "fuse/mount.h"
#include "store/store.h"

/* Sets the callbacks that go to the mount. The slot becomes the `ctx` of the caller's own, too. */
void mount_slot_connect(struct mount *_Atomic *slot, struct store_options *options);

/* That of `tree_replaced`, for a caller that wraps it. */
void mount_slot_tree_replaced(void *slot);

#endif
