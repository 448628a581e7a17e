/* SPDX-License-Identifier: MIT */
/*
 * order_search.h - searches for an order of a group's actions that explains all their results.
 *
 * The order must respect precedence.h, contain each action that is not optional, and be possible
 * in the model. The search is depth-first, and never visits a state twice.
 */
#ifndef RAFTFS_MOUNT_SIM_ORDER_SEARCH_H
#define RAFTFS_MOUNT_SIM_ORDER_SEARCH_H

#include "oracle/model.h"

enum order_result { ORDER_FOUND, ORDER_IMPOSSIBLE, ORDER_UNDECIDED };

/* `rules` are bits of enum rule. With all of them, an impossible order is traced. */
enum order_result order_search(const struct name_group *group, unsigned rules);

#endif
