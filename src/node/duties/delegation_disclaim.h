/* SPDX-License-Identifier: MIT */
/*
 * delegation_disclaim.h - a node whose store lags tells the leader which delegations it does not
 * need.
 *
 * A store *lags* while it lacks an entry that the leader had applied 2 s ago: it may fail, hang, or
 * wait for a snapshot. The node may then be unable to name its delegations, or have no session in
 * which to return them (store/apply/delegation.h), and their volumes would stay blocked.
 *
 * So it *disclaims* an index in its reports (raft/net/details.h): it has no buffered change under
 * any delegation up to that number, and will never accept one. The leader revokes those as soon as
 * they are recalled (delegation_revoke.h). The index is committed, so a later TAKE gets a higher
 * number, and a report stays true however late it arrives. fuse/buffer/lagging_store.c has the
 * mount's part.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_DUTIES_DELEGATION_DISCLAIM_H
#define RAFTFS_NODE_DUTIES_DELEGATION_DISCLAIM_H

#include "fuse/mount.h"
#include "raft/driver/driver.h"

/* All zero at first. */
struct delegation_disclaim {
    uint64_t due_us;
    uint64_t awaited, awaited_us; /* an index that the leader had applied then */
    bool lags;
};

/*
 * In each iteration of the loop. `mount` is NULL until it is open, and for good without
 * `has_mountpoint`.
 */
void delegation_disclaim_pump(struct delegation_disclaim *duty, struct raft_driver *driver,
                              struct store *store, struct mount *mount, bool has_mountpoint,
                              uint64_t now_us);

#endif
