/* SPDX-License-Identifier: MIT */
/*
 * rename_race.h - keeps the kernel from deciding a rename that another node has made already.
 *
 * rename(2) looks up its source, then its target, and returns 0 without a request if both lead to
 * one inode (vfs_rename). If another node renames new/job to cur/job in between, or while the
 * source is cached, the same rename would thus succeed here too.
 *
 * So a LOOKUP that finds an inode asks the store about a *source*: another name by which the caller
 * may have just found that inode (rename_source.h). If the source still leads there, the two are
 * hard links. If not, the reply depends on what is known of the call:
 *
 *     it is a rename  The target is shown as absent if the source is. Otherwise it is shown as a
 *                     *decoy*, a copy of the inode under a nodeid that is stale at once. Either way
 *                     the kernel sends the rename and the store decides, or the kernel's own error
 *                     is true: ENOENT for RENAME_EXCHANGE, and EEXIST for RENAME_NOREPLACE.
 *     it may be one   ESTALE, so that the kernel repeats the call and looks up each name. If it is
 *                     a rename, that shows in the repetition.
 *
 * The kernel repeats a call only once, and both of its names may have moved. So /proc is asked
 * first. It spares other calls, and a rename gets a decoy for a file, whichever argument that is.
 *
 * So it does for a directory that the kernel has in another parent. It cannot move that entry
 * during a rename between two directories, and would fail with ESTALE each time (__d_unalias). If
 * the directory is only on the way to an argument, the stale decoy makes the kernel walk again.
 *
 * Only a rename sends two LOOKUPs in a row. Any other walk checks the permission to search before
 * each name, which is a GETATTR unless the kernel keeps the directory's attributes.
 *
 * If the kernel had an entry for the target, either reply only makes it drop that and ask again. So
 * the reply is then given twice.
 *
 * Callers in other PID namespaces have no thread ID, so their call is never known to be a rename,
 * and they are refused with ESTALE. Their source is a name that another node has just taken away,
 * or the one by which their user found the inode last. What must be told apart is a repetition from
 * another thread's rename:
 *
 *     the source is cached  Any number of renames may use it. The LOOKUP waits until the name is
 *                           invalidated, which takes the lock that such a rename holds: then it is
 *                           none. If the name expires first, or never, it is refused.
 *     it is not             At most one rename has found it, and holds the locks of both
 *                           directories. So other threads can only revalidate an entry for the
 *                           target. Without such an entry, all are refused until a walk has
 *                           begun in its directory.
 *
 * With an entry, the LOOKUP waits for a *directory probe*: an invalidation of the target, which
 * needs that lock. Once it has ended, no rename holds the source. If it is blocked, all are refused
 * as above, which the kernel hides from a revalidation. Meanwhile no walk begins there: its GETATTR
 * is held. Should one begin all the same, its LOOKUP waits for the probe again.
 *
 * A decoy would need no thread ID, but O_PATH, inotify and bind mounts would keep it without any
 * request. A new generation would fail the file's descriptors with EIO.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_CACHE_RENAME_RACE_H
#define RAFTFS_FUSE_CACHE_RENAME_RACE_H

#include "fuse/request/request.h"

/* A LOOKUP has the store's answer. The flow resumes with it, unless it is answered here. */
void rename_race_check(struct request *r);

/* A gate before a GETATTR, as when a walk checks a directory. */
bool rename_race_hold_getattr(struct request *r);

/* True: the kernel asks for a decoy's ACL, and the request now has its original's nodeid. */
bool rename_race_translate(struct mount *m, struct fuse_in_header *in);

/* A rename has reached the daemon, so its call is not being repeated any more. */
void rename_race_end(const struct request *r);

/* It has failed with ENOENT, upon which recent kernels drop the entries of both names. */
void rename_race_note_lost(const struct request *r);

#endif
