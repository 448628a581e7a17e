/* SPDX-License-Identifier: MIT */
/*
 * delegation_revoke.h - the leader ends a recalled delegation whose writer is silent
 * (store/apply/delegation.h). That loses the writer's buffered changes, so a writer that is only
 * slow keeps it, however long others wait. One that the writer has disclaimed
 * (delegation_disclaim.h) has no such changes, and ends at once.
 *
 * The leader waits for as long as others would anyway: until 1 s before its own timeout, but no
 * longer than its lock lease, after which a standby expects to take over. It always waits for
 * STORE_DELEGATION_SILENCE_US, and no longer for a removed member, which cannot return.
 *
 * Silence is measured as for lock leases (lock_lease_expiry.h): any message counts, and no time
 * does from before this node's election or the end of a pause. A node that is no member may have
 * been heard until this leader first saw its delegation recalled.
 *
 * The writer trusts its delegation for a quarter of the least silence, from when it sent a command
 * that found it unrecalled (fuse/buffer/delegation.h). The leader has applied the recall when it
 * decides, so that command was received before: by this leader, or before its election. So the
 * nodes need not have the same options.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_DUTIES_DELEGATION_REVOKE_H
#define RAFTFS_NODE_DUTIES_DELEGATION_REVOKE_H

#include "base/map.h"
#include "daemon/changes.h"
#include "store/store.h"

/* All zero except for what delegation_revoke_init() sets. */
struct delegation_revoke {
    struct store *store;
    struct changes *changes;
    struct map recalls; /* by the number of their delegation */
    uint64_t version;   /* store_buffering_version(), as of which they are */
    uint64_t check_us;
    uint64_t silence_us; /* after which a member loses its delegation */
};

/* With this node's options. */
void delegation_revoke_init(struct delegation_revoke *duty, struct store *store,
                            struct changes *changes, uint64_t timeout_us, uint64_t lock_lease_us);

/* Before `changes` is closed. */
void delegation_revoke_close(struct delegation_revoke *duty);

/* Once per loop iteration; returns when to call again. `led_from_us`: lock_lease_expiry.h. */
uint64_t delegation_revoke_pump(struct delegation_revoke *duty, struct raft_driver *driver,
                                uint64_t led_from_us, uint64_t now_us);

#endif
