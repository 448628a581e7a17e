/* SPDX-License-Identifier: MIT */
/*
 * source_tree.h - a local directory as the wanted entries of deploy.h. Contents are read later, but
 * a file that may not be read fails the scan. Only `top` itself may be a symbolic link. What is
 * excluded (exclude.h) is not examined.
 */
#ifndef RAFTFS_CTL_SOURCE_TREE_H
#define RAFTFS_CTL_SOURCE_TREE_H

#include <sys/types.h>

#include "ctl/deploy/deploy.h"

struct source_tree {
    struct deploy_entry *entries;
    size_t count;
};

/* Fails if the tree leads into a mount of `device`. Returns the exit status; free it either way. */
int source_tree_scan(struct source_tree *tree, const char *top, dev_t device,
                     const char *const *excludes, bool reads_acls);
void source_tree_free(struct source_tree *tree);

#endif
