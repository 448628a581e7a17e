/* SPDX-License-Identifier: MIT */
/*
 * member_details.h - a member's version, key IDs, lag and disk state, as any node can show them.
 *
 * The version is from the member's handshake, the key IDs are from its last report, and the rest is
 * from the leader's (raft/net/details.h). What may no longer hold is unknown: a member that is down
 * may return with another version or other keys, and a former leader's figures are void.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_RAFT_DRIVER_MEMBER_DETAILS_H
#define RAFTFS_RAFT_DRIVER_MEMBER_DETAILS_H

#include "raft/driver/driver.h"

/* The pointers are valid until control returns to the event loop. */
struct member_details {
    const char *version;         /* NULL: unknown */
    const struct key_ids *keys;  /* NULL: unknown */
    int64_t lag;                 /* in entries; -1: unknown */
    int64_t allowed_level;       /* up to which it lets the cluster rise; -1: unknown */
    struct raft_disk_state disk; /* no fault if it is unknown */
    uint8_t stalls;              /* likewise; of RAFT_STALLS */
    uint8_t troubles;            /* likewise; enum member_trouble */
    const char *refusal;         /* why a member that is down refuses this node; or NULL */
    const char *lookup_error;    /* why its host name does not resolve, if it is down; or NULL */
    const char *client_address;  /* "": it has none, or that is unknown */
    const struct voter_names *voters; /* if it has no leader, and a newer configuration; or NULL */
};

/* Fills in one for each member of `status`. */
void raft_driver_member_details(struct raft_driver *driver, const struct raft_driver_status *status,
                                struct member_details out[RAFT_MAX_MEMBERS]);

/* As raft_net_callbacks.fill_details. */
void raft_driver_fill_details(void *ctx, struct details *details);

#endif
