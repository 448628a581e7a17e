/* SPDX-License-Identifier: MIT */
/* keys.h - what raftfsctl's commands that run transactions (txn_client.h) have in common. */
#ifndef RAFTFS_CTL_KEYS_H
#define RAFTFS_CTL_KEYS_H

#include "ctl/ctl.h"

/* The mount's root, for txn_run(). Returns the exit status. */
int keys_open_mount(const struct ctl *ctl, int *fd);

/* For the negative errno of a transaction, on a mount that is read-only or not. */
int keys_exit_status(int error, bool read_only);

#endif
