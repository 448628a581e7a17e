/* SPDX-License-Identifier: MIT */
/*
 * entry_timeouts.h - the names and attributes that the kernel is given, and how long it may keep
 * them.
 *
 * With consistency=local it keeps them for CACHE_SECONDS, which is for ever, and
 * change_invalidation.h invalidates them; in a cached volume likewise, for a second
 * (cached_volumes.h). In any mode they are recorded (kernel_cache_record.h), so that those of
 * removed files (file/kept.h) and of a past epoch can be invalidated.
 *
 * An answer computed before a change may reach the kernel after the change's notification, and
 * would then stay for ever. So only those answers may be kept that the kernel itself orders:
 *
 *     entries     a first LOOKUP and READDIRPLUS hold the directory's lock until their answer is
 *                 in the cache, and the notification takes it; a repeated LOOKUP confirms a name
 *                 that the notification has unhashed
 *     attributes  of GETATTR alone: the kernel drops an answer that was asked for before the last
 *                 notification. Those of LOOKUP, SETATTR … are kept for no time
 *     absence     is never kept, nor is CREATE's entry, which may come to nothing
 */
#ifndef RAFTFS_FUSE_CACHE_ENTRY_TIMEOUTS_H
#define RAFTFS_FUSE_CACHE_ENTRY_TIMEOUTS_H

#include "base/array.h"
#include "fuse/cache/kernel_cache_record.h"

struct mount;
struct request;

/* kernel_cache_list_directories(). Any thread. */
void notify_list_directories(struct mount *m, kernel_cache_each_fn *each, void *ctx);

/* Appends the uint64_t of each directory of the tree that the kernel knows, also without a name. */
void notify_list_all_directories(struct mount *m, struct array *inos);

/* Whether the kernel knows a name of the inode. */
bool notify_has_name(struct mount *m, uint64_t ino);

/* The epoch is about to end: invalidates and forgets all inodes but the keys of `carried`. */
void notify_forget_all_but(struct mount *m, const struct map *carried,
                           struct array *stale /* of struct stale_inode */);

/* After notify_told() of a name in r->nodeid: how long the kernel may keep it. */
double notify_entry_timeout(const struct request *r, const char *name, uint64_t nodeid,
                            uint32_t mode);

/* How long it may keep the attributes that GETATTR is about to answer with. */
double notify_attr_timeout(const struct request *r);

/*
 * The kernel is about to be given the inode under this name. With `unless_leaving`, false if
 * notify_holds() has denied that it holds it: then nothing is noted, and it must not be given.
 */
bool notify_told(struct mount *m, uint64_t parent, const char *name, uint64_t nodeid, bool is_dir,
                 bool unless_leaving);
void notify_forgotten(struct mount *m, uint64_t nodeid, uint64_t lookups);

/* kernel_cache_record_index(). Any thread. */
void notify_record_index(struct mount *m, uint64_t ino, uint64_t index, bool replaces);

/*
 * A request removes or renames this name. The kernel will follow its reply, so the change needs no
 * invalidation, which could hit a newer name. If it has failed with an unknown outcome, it does.
 */
void notify_begin_change(struct mount *m, struct kernel_name name);
void notify_fail_change(struct mount *m, struct kernel_name name, int status);

/*
 * Under the notifier's lock: the state of a name that a change has taken from `ino`, or NULL. The
 * kernel may be about to get that name, from a rename that is applied but not yet answered.
 */
struct kernel_name_state *notify_state_of(struct kernel_cache *cache, struct kernel_name name,
                                          uint64_t ino);

/* An answer makes the kernel drop or move a name. */
void notify_unlinked(struct mount *m, struct kernel_name name);
void notify_renamed(struct mount *m, struct kernel_name from, struct kernel_name to, bool exchange);

/* Whether the kernel holds an inode that leaves the tree. If not, it never gets it. Any thread. */
bool notify_holds(struct mount *m, uint64_t ino);

/* Invalidates the names under which the kernel knows a removed file. */
void notify_drop_names(struct mount *m, uint64_t ino);

/* For mount_snapshot_removed() of mount.h. */
void notify_snapshot_removed(struct mount *m, const char *name);

#endif
