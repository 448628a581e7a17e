/* SPDX-License-Identifier: MIT */
/*
 * reach.h - all that can be read through a key: its tree, and what the symbolic links in it lead
 * to, and the links in those. It is read from this node's replica, as a route is (route.h).
 *
 * Finding it takes one listing of each tree and one route for each link. A question about a key
 * takes a lookup for each of its directories.
 */
#ifndef RAFTFS_CTL_KEYS_REACH_H
#define RAFTFS_CTL_KEYS_REACH_H

#include "ctl/ctl.h"

/* All zero at first. Both are sets of keys, for tsearch(3). */
struct reach {
    void *trees;
    void *ways; /* the links that lead out of a tree, their routes, and the directories above */
};

/*
 * Replaces it by that of `key`, which may be NULL. `mount` is the mount's absolute path. Returns an
 * exit status, and has reported.
 */
[[nodiscard]] int reach_find(struct reach *reach, const struct ctl *ctl, const char *mount,
                             const char *key);

/* Whether the key is in one of the trees. */
bool reach_contains(const struct reach *reach, const char *key);

/* Whether to create, replace or remove that key may change where a known link leads. */
bool reach_depends_on(const struct reach *reach, const char *key);

/* Whether the key is a link now, or has one below it. */
bool reach_has_links(const struct ctl *ctl, const char *key);

void reach_free(struct reach *reach);

#endif
