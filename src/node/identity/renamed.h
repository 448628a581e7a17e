/* SPDX-License-Identifier: MIT */
/*
 * renamed.h - detects that the host after which a node is named was renamed.
 *
 * Data directories are siblings named after their nodes (the default of -data, or -data
 * DIR/$(hostname)). If the host's name has no directory while another name has one, either the host
 * was renamed or a second node is intended. Only the operator knows, and a wrong guess would
 * bootstrap an empty cluster or add a member.
 */
#ifndef RAFTFS_NODE_IDENTITY_RENAMED_H
#define RAFTFS_NODE_IDENTITY_RENAMED_H

#include "daemon/node_options.h"

/* 0, or -EEXIST with a `why` that names the other directory and both remedies. */
int renamed_check(const char *data_dir, const char *name, char why[NODE_WHY_BYTES]);

#endif
