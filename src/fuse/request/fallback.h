/* SPDX-License-Identifier: MIT */
/*
 * fallback.h - consistency=fallback: which requests are answered from the replica in an outage.
 *
 * A read asks for its barrier as always. If that times out, the backend says why (backend.h). With
 * no quorum the read goes on without the barrier. Any other cause, such as a backlog, is no reason
 * to give a stale answer. The loss of a quorum may be noticed a little later than the timeout, so
 * the read asks again for a while before it fails.
 *
 * Once the fallback has begun, reads ask for no barrier: it would wait while the node catches up.
 * The backend finds out by itself when that is over (daemon/outage.h).
 *
 * Only requests that call fallback_read() take part: LOOKUP, GETATTR, listings, extended attributes
 * and an OPEN for reading. Locks, transactions, writers and the readers of a file that is being
 * rewritten use request_look() or request_confirm(), which never fall back.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REQUEST_FALLBACK_H
#define RAFTFS_FUSE_REQUEST_FALLBACK_H

#include "fuse/request/request.h"

/* As request_look(), but it resumes the flow, perhaps without a quorum. */
void fallback_read(struct request *r);

/* The barrier of such a read has timed out. False: the read is to fail. */
bool fallback_continue(struct request *r);

/* Whether reads are answered from the replica now. */
bool fallback_is_active(const struct mount *m);

#endif
