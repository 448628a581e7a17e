/* SPDX-License-Identifier: MIT */
/*
 * rewalk_record.h - keeps the threads that are repeating a path walk in the ledger.
 *
 * The kernel repeats a call after ESTALE only once, and after a takeover an open may have to walk
 * again (cache/permission_revocation.h). So the next daemon must know who has had that ESTALE
 * already.
 *
 * A record exempts an open from the check of its path, so it must not count outside its walk. It is
 * written before a reply that may never be sent, and so names the requests at both ends:
 *
 *     given_by   If that is unanswered, the walk has not begun.
 *     used_by    Unless that is unanswered, the walk has ended.
 *
 * A thread has one slot, which another may take. Its open can then fail, which is the safe side.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REWALK_RECORD_H
#define RAFTFS_FUSE_REWALK_RECORD_H

#include <stddef.h>

struct ledger_head;
struct ledger_request;
struct mount;

/* Before a reply with this error, or 0. The mount has a ledger. */
void rewalk_record_note(struct mount *m, const struct ledger_request *request, int error);

/* From the dead daemon's ledger and its unanswered requests. */
void rewalk_record_restore(struct mount *m, const struct ledger_head *earlier,
                           const struct ledger_request *unanswered, size_t count);

#endif
