/* SPDX-License-Identifier: MIT */
/* results.h - the changes of a deployment as JSON. */
#ifndef RAFTFS_CTL_DEPLOY_RESULTS_H
#define RAFTFS_CTL_DEPLOY_RESULTS_H

#include "access/txn_client.h"
#include "ctl/deploy/deploy.h"

/* Adds the first `count` changes of a sync or an undo to a JSON object, as "changes". */
void results_add_changes(const struct deploy *deploy, size_t count);

#endif
