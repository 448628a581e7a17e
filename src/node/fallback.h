/* SPDX-License-Identifier: MIT */
/*
 * fallback.h - whether a member may answer reads from its replica (-o consistency=fallback).
 *
 * The mount acts on the answer (fuse/request/fallback.h). Thread: the loop's.
 */
#ifndef RAFTFS_NODE_FALLBACK_H
#define RAFTFS_NODE_FALLBACK_H

#include "backend.h"

struct node;

enum backend_fallback node_fallback(struct node *node);

#endif
