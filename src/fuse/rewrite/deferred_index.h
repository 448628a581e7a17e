/* SPDX-License-Identifier: MIT */
/*
 * deferred_index.h - finds the deferred changes (deferred.h) of one process, and those that precede
 * unlocks, without a pass over all others.
 *
 * The release of a lock (lock/release_order.h) decides once for each opener and each closer,
 * however many files that has. Each change is in the group of its opener, stamped with its handle's
 * ID. Once a descriptor of it was closed, it is also in the group of its last closer, stamped with
 * the time.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWRITE_DEFERRED_INDEX_H
#define RAFTFS_FUSE_REWRITE_DEFERRED_INDEX_H

#include <sys/types.h>

#include "base/list.h"
#include "base/map.h"

struct deferred;
struct deferred_groups;
struct deferred_index;
struct handle;

/* It exists while it has members. */
struct deferred_group {
    struct map_link link; /* by handle_opener(), or by the closing thread */
    struct list_link of_groups;
    struct list members;
    uint64_t highest_stamp; /* of all members that it has had */
};

struct deferred_member {
    struct deferred_group *group; /* or NULL */
    struct list_link of_group;
    uint64_t stamp;
    struct handle *handle;
};

void deferred_index_init(struct deferred_index *index);
void deferred_index_close(struct deferred_index *index);

void deferred_index_add(struct deferred *d);
void deferred_index_remove(struct deferred *d);

/* A thread has closed a descriptor of a handle that has a deferred change. */
void deferred_index_note_close(struct handle *handle, pid_t thread);

/* NULL: it has no members. */
const struct deferred_group *deferred_index_find(const struct deferred_groups *groups, pid_t id);

/* The handle of any member. */
const struct handle *deferred_index_example(const struct deferred_group *group);

/* It precedes unlocks from now on. */
void deferred_index_mark(struct deferred *d);

/* So do the members with stamps from `first` to `last`. */
void deferred_index_mark_group(const struct deferred_group *group, uint64_t first, uint64_t last);

#endif
