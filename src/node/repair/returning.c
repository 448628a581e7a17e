/* SPDX-License-Identifier: MIT */
#include "node/repair/returning.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "node/node_state.h"
#include "node/repair/damage.h"

int returning_rejoin(struct datadir *dir, const struct node_options *o, char why[NODE_WHY_BYTES])
{
    char aside[DATADIR_PATH_BYTES];
    struct raft_net_join_reply reply;
    struct raft_net_join join = {.id = datadir_draw(),
                                 .voter = !o->nonvoter,
                                 .replaces = dir->identity.id,
                                 .cluster = dir->identity.cluster};
    int status = damage_ask_readmission(dir, o, &join, true, "", &reply, why);
    if (status < 0)
        return status;
    if (reply.status != RAFT_JOIN_OK) {
        snprintf(why, NODE_WHY_BYTES, "cannot join again: %s. %s is kept as it is", reply.why,
                 dir->path);
        return -EIDRM;
    }
    status = datadir_remove_asides(dir, "removed");
    if (status < 0)
        report_warn("cannot delete an older copy in %s/removed-N: %s", dir->path,
                    strerror(-status));
    status = datadir_start_over(dir, join.id, reply.cluster, "removed", aside);
    if (status < 0) {
        snprintf(why, NODE_WHY_BYTES, "cannot set the log and store in %s aside: %s", dir->path,
                 strerror(-status));
        return status;
    }
    report_warn("log and store were set aside in %s; fetching the data from the other members. "
                "Delete that directory when you no longer need it; the next return replaces it",
                aside);
    return 0;
}
