/* SPDX-License-Identifier: MIT */
/*
 * recover.h - a cluster of one out of the survivor of a lost majority.
 *
 * The last resort: what the lost members had acknowledged without this one is gone. The cluster
 * gets a new id, so that none of them, should it turn up after all, can be mixed with what goes on
 * here; they join anew, with empty directories. Nothing is done to a directory in use, and doing it
 * twice is harmless.
 *
 * The new cluster uses the indexes after this node's log again, so no snapshot may remain beyond
 * it: it would pass for the newest, in backups and for joining nodes. A node that was catching up
 * can have one. It holds committed writes, so it is installed first; if that is not safe, it is
 * renamed.
 *
 * Only here may a corrupt tail of the log be cut (raft/log/log.h): it may have held votes and
 * acknowledgements, which count for nothing in the new cluster. Likewise, a log that lacks some or
 * all of its segments is accepted only here: the store and what continues it make the new cluster.
 */
#ifndef RAFTFS_NODE_REPAIR_RECOVER_H
#define RAFTFS_NODE_REPAIR_RECOVER_H

#include "daemon/node_options.h"

struct recover_options {
    bool force;   /* without asking the other members */
    bool cut_log; /* a corrupt tail is cut; else it is refused, with what a cut may lose */
};

/*
 * options->name may be empty: whichever node owns the directory. Unless forced, -EBUSY if the other
 * members have a leader (probe.h). 0, or a negative errno with a line in `why`.
 */
int node_recover(const struct node_options *options, const struct recover_options *how,
                 char why[NODE_WHY_BYTES]);

#endif
