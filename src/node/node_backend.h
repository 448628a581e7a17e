/* SPDX-License-Identifier: MIT */
/* node_backend.h - the table of backend.c: the mount's interface to a member. */
#ifndef RAFTFS_NODE_NODE_BACKEND_H
#define RAFTFS_NODE_NODE_BACKEND_H

#include "backend.h"

struct node;

struct backend node_backend(struct node *node);

#endif
