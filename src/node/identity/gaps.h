/* SPDX-License-Identifier: MIT */
/*
 * gaps.h - the boot IDs that a data directory has provably never used.
 *
 * A gap is the open interval between two consecutive boot IDs. A member that knows a boot ID inside
 * one proves that the directory was rolled back (rollback.h), however often the node has restarted
 * since.
 *
 * DIR/gaps holds the struct below and is overwritten in place. A file that is missing, torn or
 * another incarnation's is read as empty: that loses evidence, and never invents any.
 *
 * Loading and saving wait for the disk. One thread at a time.
 */
#ifndef RAFTFS_NODE_IDENTITY_GAPS_H
#define RAFTFS_NODE_IDENTITY_GAPS_H

#include <stdint.h>

enum { GAPS_KEPT = 255 }; /* the newest ones; they fit one disk block */

struct gaps {
    uint64_t incarnation;
    struct {
        uint64_t after, before;
    } ring[GAPS_KEPT];
    uint32_t added; /* ever */
    uint32_t crc;
};

/* A missing or torn file is an empty one. 0, or a negative errno if it cannot be read. */
int gaps_load(struct gaps *gaps, const char *data_dir, uint64_t incarnation);
void gaps_add(struct gaps *gaps, uint64_t previous_boot_id, uint64_t boot_id);
bool gaps_contain(const struct gaps *gaps, uint64_t boot_id);

/* Best effort: a node must start on a full disk, too. */
void gaps_save(const struct gaps *gaps, const char *data_dir);

#endif
