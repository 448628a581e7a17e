/* SPDX-License-Identifier: MIT */
/*
 * claim.h - creates, expands and deletes the driver's own volumes.
 *
 * A *volume claim* is the volume kubernetes/NAME, with its *claim record*, the file
 * kubernetes/.claims/NAME. The record proves that the driver made the directory. It is outside the
 * volume, where no pod can forge or remove it, and it holds the directory's inode number, so it
 * does not vouch for another that takes the name. Each step below is atomic, and a repeated call
 * goes on from what it finds:
 *
 *                                          record    directory
 *     create   1. a transaction            empty     plain
 *              2. `create` the volume      empty     volume
 *              3. a transaction            INODE     volume
 *     delete   4. `remove` the volume      INODE     plain     refused while it has credentials,
 *                                                              or is mounted (in_use.h)
 *              5. many transactions        INODE     plain     removal.h; refused if it is mounted
 *              6. a transaction            none      none
 *
 * Only a volume is ever published, so never a claim that is half made or half deleted. Transactions
 * depend on the record's revision, so a late one, or another host's, cannot harm a later claim.
 *
 * Thread: a call's, which has opened the volume and is its only call in this process.
 */
#ifndef RAFTFS_CSI_CLAIM_H
#define RAFTFS_CSI_CLAIM_H

#include "csi/claim_paths.h"
#include "csi/volume.h"

#define CLAIM_MOST_BYTES (INT64_C(1) << 60) /* the highest quota */

/* The size that is asked for: 0 <= least <= most. */
struct claim_size {
    uint64_t least;
    uint64_t most;
};

/* After a success of these two, volume->quota_bytes is the size. */
bool claim_create(struct volume *volume, struct claim_size size, struct reply *reply);
bool claim_expand(struct volume *volume, struct claim_size size, struct reply *reply);

/* Writes kubernetes/.owners/NAME for examples/claims.sh. */
bool claim_set_owner(const struct volume *volume, const char *owner, struct reply *reply);

/* Returns when all files are gone. */
bool claim_delete(struct volume *volume, struct reply *reply);

#endif
