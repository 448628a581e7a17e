/* SPDX-License-Identifier: MIT */
/*
 * permission_recheck.h - which requests the kernel may have permitted by an older mode or owner.
 *
 * The kernel asks for a file's attributes before it checks a permission, but does not always take
 * the answer. It discards one if the inode was written to, read by AIO, invalidated or updated by
 * another answer while the request was on its way, and any during a truncation or an extending
 * copy. It then checks against what it had, and does not say so. Only SETATTR's answer is always
 * taken. ACLs are never older: the kernel forgets them before it asks.
 *
 * So an inode has *uncertain permissions* from when the kernel is given other permissions than
 * before, until it must have taken them: a GETATTR was answered while the file was closed, it is
 * closed now, and nothing has *disturbed* it for a second. What could void an answer disturbs it: a
 * change, a SETATTR, and a descriptor that was open during all answers. The second covers the time
 * that a request spends in the kernel, as in permission_revocation.h.
 *
 * A *recheck* is the daemon's own test of the permission (caller_recheck()):
 *
 *     OPEN, OPENDIR         for the access that they ask for
 *     LOOKUP                for searching the directory (permission_revocation.h says how it fails)
 *     GETXATTR of user.*    for reading
 *     LINK                  for reading and writing, with fs.protected_hardlinks
 *
 * All other changes are checked when they are applied. access(2), chdir(2), inotify_add_watch(2)
 * and opening a FIFO, a socket or a device send no request that could be refused.
 *
 * Rechecking always would cost a read of /proc, and refuse callers with rights that /proc does not
 * show, as under overlayfs (caller/credentials.h).
 *
 * Thread: the loop's, unless stated. The state is the kernel_cache's, under the notifier's lock.
 */
#ifndef RAFTFS_FUSE_CACHE_PERMISSION_RECHECK_H
#define RAFTFS_FUSE_CACHE_PERMISSION_RECHECK_H

#include <stdint.h>

struct mount;
struct request;
struct store_attr;
struct store_change;

/* The kernel is given these attributes with a name, which it knows by now. */
void recheck_note_entry(struct mount *m, uint64_t nodeid, const struct store_attr *attr);

/* Or by GETATTR. False: it must not cache them, since only a later GETATTR makes them certain. */
bool recheck_note_getattr(struct mount *m, uint64_t nodeid, const struct store_attr *attr);

/* In place of those, it is given a mode with more bits (inotify/replayer_answers.h). */
void recheck_note_wider_mode(struct mount *m, uint64_t nodeid, uint32_t mode);

/* A SETATTR is answered, with `attr` unless it has failed. `set`: its COMMAND_SET_ bits. */
void recheck_note_setattr(struct mount *m, uint64_t nodeid, const struct store_attr *attr,
                          uint32_t set);

void recheck_note_release(struct mount *m, uint64_t nodeid);

/* A change of an inode is about to be visible. The applying thread, under the notifier's lock. */
void recheck_note_change(struct mount *m, const struct store_change *change);

/* Whether the kernel may have granted the request `want` (permit_want) by older permissions. */
bool recheck_is_due(const struct request *r, uint64_t nodeid, unsigned want);

/*
 * Whether a former group may have decided if a chmod(2) has the set-group-ID bit. `attr`: the
 * command's result, or NULL.
 */
bool recheck_doubts_group(const struct request *r, const struct store_attr *attr, bool has_sgid);

/* The kernel has taken this group, while a SETATTR holds the inode's lock (own_descriptor.h). */
void recheck_note_kept_group(struct mount *m, uint64_t nodeid, uint32_t gid);

/*
 * The daemon cannot open the inode to see that. The doubt then ends with an answer that nothing can
 * void, such as that for a repeated walk: the inode is closed, and undisturbed for a second.
 */
void recheck_note_unreachable(struct mount *m, uint64_t nodeid);

/*
 * Whether execve(2) may apply a set-ID bit that is gone, or one for a former owner. No test can
 * make up for that, so its OPEN must fail.
 */
bool recheck_has_old_set_id(struct mount *m, uint64_t nodeid);

#endif
