/* SPDX-License-Identifier: MIT */
/*
 * telling.h - has the repeater (repeater.h) make the calls for which the kernel raises a change's
 * events. Starts it when there is something to tell, anew if it has ended.
 *
 * Thread: the relay's. It waits for that process.
 */
#ifndef RAFTFS_FUSE_RELAY_TELLING_H
#define RAFTFS_FUSE_RELAY_TELLING_H

#include "fuse/inotify/foreign.h"

struct mount;
struct relay;

void telling_tell(struct mount *m, const struct foreign *change);

/* Ends the repeater, if there is one. */
void telling_end(struct relay *relay);

#endif
