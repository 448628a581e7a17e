/* SPDX-License-Identifier: MIT */
/*
 * rewalk_record.h - keeps the threads that are repeating a path walk in the ledger.
 *
 * The kernel repeats a call after ESTALE only once, and after a takeover an open may have to walk
 * again (cache/revocation.h). So the next daemon must know who has had that ESTALE already.
 *
 * A thread has one slot, which another may take. Its open can then fail, which is the safe side.
 *
 * Thread: the loop's. Each function but the last needs a ledger.
 */
#ifndef RAFTFS_FUSE_REWALK_RECORD_H
#define RAFTFS_FUSE_REWALK_RECORD_H

struct ledger_head;
struct ledger_request;
struct mount;

/* Before the reply. */
void rewalk_record_note(struct mount *m, const struct ledger_request *request);

/* After it, but before the request leaves the ledger: if it is repeated, it uses the record up. */
void rewalk_record_clear_ended(struct mount *m, const struct ledger_request *request);

void rewalk_record_restore(struct mount *m, const struct ledger_head *earlier);

#endif
