/* SPDX-License-Identifier: MIT */
/*
 * listings.h - the names in watched directories, and the paths of those.
 *
 * A write names an inode, but is repeated by a path. So each directory that is watched, or holds a
 * watched file, is listed once, and the listing then follows every change of a name, this node's
 * own too. It has the directory itself as ".". Memory grows with these directories alone, and a
 * change costs the same however large they are.
 *
 * An inode is marked *untold* where its changes cannot be told one by one: there were too many, or
 * they came with a snapshot. One event later stands for all of them.
 *
 * Thread: the relay's. It waits for the store.
 */
#ifndef RAFTFS_FUSE_RELAY_LISTINGS_H
#define RAFTFS_FUSE_RELAY_LISTINGS_H

#include "fuse/inotify/foreign.h"
#include "fuse/inotify/watches.h"

#define LISTINGS_NONE_LOST UINT64_MAX

struct listings {
    struct store *store;
    struct map dirs;
    struct map names;  /* by inode */
    struct map untold; /* likewise */
};

void listings_init(struct listings *l, struct store *store);
void listings_free(struct listings *l);

/*
 * Lists the directories that these watches need, and forgets the others. If changes were lost, a
 * directory that was not listed yet is untold, and what in it has a version above `lost_after`.
 */
void listings_update(struct listings *l, const struct watches *watches, uint64_t lost_after);

/* Forgets all directories: the next update lists them anew. */
void listings_forget(struct listings *l);

/* In the order of the changes. Harmless if the listing has this one already. */
void listings_follow(struct listings *l, const struct foreign *change);

bool listings_has_dir(const struct listings *l, uint64_t dir);

/* The inode's names, from 0 on. False: it has no more in these directories. */
bool listings_name(const struct listings *l, uint64_t ino, unsigned nth,
                   struct foreign_place *place);

/* The path of any directory beneath the mount point. 0 or a negative errno. */
int listings_path(struct listings *l, uint64_t dir, char path[PATH_MAX]);

/* The change will not be told: what it has changed is untold. */
void listings_mark_untold(struct listings *l, const struct foreign *change);

/* A change, without a name, that stands for those of an untold inode. False: there is none. */
bool listings_take_untold(struct listings *l, struct foreign *change);

#endif
