/* SPDX-License-Identifier: MIT */
/*
 * optimistic_locks.h - shared locks on a read-only client, which hold up no writer.
 *
 * An owner's first lock notes the file's version. Until it has released its last one, its reads of
 * any other version fail with ESTALE. So all that it reads is of one version, as under a real lock.
 *
 * A crash ends the locks, but their holders do not know. So with -o linger, a descriptor that was
 * locked stays bound to its version until it is closed.
 *
 * The page cache is shared, and the daemon does not see who uses a cached page. So while any holder
 * is outdated, every READ for the page cache fails, for any process. A mapping gets SIGBUS.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_LOCK_OPTIMISTIC_LOCKS_H
#define RAFTFS_FUSE_LOCK_OPTIMISTIC_LOCKS_H

#include "fuse/lock/lock_request.h"

bool optimistic_locks_are_used(const struct lock_request *l);

/* Before the grant: the flow resumes once l->version is known. */
void optimistic_locks_find_version(struct lock_request *l);

/*
 * After the grant: the flow resumes once the invalidations of all visible changes are queued. The
 * holder must see what preceded its version, such as the size of a database's journal.
 */
void optimistic_locks_note_grant(struct lock_request *l);

/* Whether a READ that has found r->result.attr in the store has to fail. */
bool optimistic_locks_refuse_read(const struct request *r, bool is_direct);

#endif
