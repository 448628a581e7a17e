/* SPDX-License-Identifier: MIT */
/*
 * route.h - where a path leads in the tree, and through which symbolic links.
 *
 * Links in the tree are read from this node's replica by a transaction. That needs no quorum, and
 * unlike the kernel's names in a cached volume it is never older than an event.
 */
#ifndef RAFTFS_CTL_KEYS_ROUTE_H
#define RAFTFS_CTL_KEYS_ROUTE_H

#include "ctl/ctl.h"

enum { ROUTE_MOST_LINKS = 40 }; /* as the kernel follows */

/* All zero at first. Keys are as events have them: without a slash at either end. */
struct route {
    char *links[ROUTE_MOST_LINKS + 1]; /* the keys of those in the tree */
    size_t link_count;
    char *target; /* a key, which need not exist. NULL: outside the tree, or the links loop */
    bool loops;
};

/* Replaces the route by that of an absolute path. Returns an exit status, and has reported. */
[[nodiscard]] int route_find(struct route *route, const struct ctl *ctl, const char *path);

/* Whether the user gets the events of all its keys. Returns an exit status, and has reported. */
[[nodiscard]] int route_check_rights(const struct route *route, const struct ctl *ctl);

/* Whether a listing's error only means that the path is no link that the user could follow. */
bool route_is_no_link(int error);

void route_free(struct route *route);

#endif
