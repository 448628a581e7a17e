/* SPDX-License-Identifier: MIT */
/*
 * txn_paths.h - gives the paths in a typed transaction the meaning that they have for `put`.
 *
 * .raft/txn takes a path literally, and a wrong one need not fail: `if PATH absent` is true, and
 * `rmtree` removes nothing. So what a shell would have interpreted is refused here. All other
 * mistakes are left for the daemon to report, and lines keep their numbers.
 */
#ifndef RAFTFS_CTL_KEYS_TXN_PATHS_H
#define RAFTFS_CTL_KEYS_TXN_PATHS_H

#include "ctl/ctl.h"

/* Replaces each path by its key. Returns an exit status, and has reported a failure. */
[[nodiscard]] int txn_paths_resolve(const struct ctl *ctl, struct array *text);

#endif
