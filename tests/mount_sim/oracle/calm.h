/* SPDX-License-Identifier: MIT */
/*
 * calm.h - when a node had no reason to be late.
 *
 * Some promises about locks have a "soon" in them: an unlock that has failed is sent again, and a
 * node finds out which locks it has lost. They are due once the node has been *calm* for
 * CALM_SETTLE_US: it could count on the cluster, and no fault has changed its daemon, its links or
 * its leader.
 */
#ifndef RAFTFS_MOUNT_SIM_CALM_H
#define RAFTFS_MOUNT_SIM_CALM_H

#include "oracle/span.h"

enum {
    CALM_MOMENT_US = 500 * MS,  /* a few commands and searches of /proc, with late wake-ups */
    CALM_SETTLE_US = 1700 * MS, /* that, and a retry after a second */
};

/* Throughout the span, and for CALM_SETTLE_US before it. */
bool calm_during(int node, struct span span);
bool calm_everywhere(struct span span);

/* By when the node has done what it began at that time. */
uint64_t calm_settled_us(int node, uint64_t us);

/* When the trouble began that has not settled by that time; that time itself if there is none. */
uint64_t calm_lost_us(int node, uint64_t us);

/* Whether the step `upgrade` has held its election then. */
bool calm_has_upgrade(struct span span);

/* Whether its node may have known only feature level 8 when it was opened. Counts that excuse. */
bool calm_has_old_rules(const struct open_record *file);

#endif
