/* SPDX-License-Identifier: MIT */
/* results.h - the changes of a deployment as text or JSON, and its progress. */
#ifndef RAFTFS_CTL_DEPLOY_RESULTS_H
#define RAFTFS_CTL_DEPLOY_RESULTS_H

#include "access/txn_client.h"
#include "ctl/deploy/deploy.h"

/* Adds the first `count` changes of a sync or an undo to a JSON object, as "changes". */
void results_add_changes(const struct deploy *deploy, size_t count);

/* Prints "WORD KEY", with the key escaped. */
void results_print_line(const char *word, const char *key, bool is_directory);
void results_print_changes(const struct deploy *deploy, size_t first, size_t end);

/* A bar, by ctl_progress(). There is at least one change. */
void results_show_progress(const struct deploy *deploy, size_t changes_done);

#endif
