/* SPDX-License-Identifier: MIT */
/*
 * path_tree.h - some paths with a version each, in memory: the working set of past.h.
 *
 * One thread at a time.
 */
#ifndef RAFTFS_NODE_HISTORY_PATH_TREE_H
#define RAFTFS_NODE_HISTORY_PATH_TREE_H

#include "base/map.h"
#include "store/capture/record.h"

enum path_knowledge {
    PATH_UNTOUCHED, /* it is as the store has it */
    PATH_KNOWN,     /* unless a gap precedes `until` */
    PATH_UNKNOWN,
};

struct path_state {
    enum path_knowledge knowledge;
    uint64_t until; /* the index of the change that has replaced it; UINT64_MAX: none has */
    uint64_t run;   /* that has the content, or an append to it; 0: none has */
    struct record_version version;
    size_t xattrs;  /* an offset in path_tree.xattrs */
    bool forgotten; /* so are the names below it */
};

struct path_node {
    struct map_link link; /* by its parent and name */
    struct path_node *parent;
    struct path_node *child; /* the first */
    struct path_node *sibling;
    struct path_state state;
    bool watched;       /* its subtree matters */
    bool above_watched; /* one below it is */
    bool loaded;        /* its subtree is read from the store */
    bool dropped;       /* records of it were evicted, so older ones prove nothing */
    char name[];
};

struct path_tree {
    struct map nodes;
    struct path_node *root;
    struct array xattrs;
};

void path_tree_init(struct path_tree *tree);
void path_tree_free(struct path_tree *tree);

/* Each makes the nodes that are missing. */
struct path_node *path_tree_child(struct path_tree *tree, struct path_node *dir, const char *name,
                                  size_t bytes);
struct path_node *path_tree_node(struct path_tree *tree, const char *path);

/* The one after `node` within `top`, parents first; NULL at the end. */
struct path_node *path_tree_next(const struct path_node *top, const struct path_node *node,
                                 bool descends);

/* Replaces the content of `path` by the node's, with a NUL; returns it. */
const char *path_tree_path(const struct path_node *node, struct array *path);

void path_tree_watch(struct path_node *node);

/* Whether the path is above, at or below a watched node. */
bool path_tree_concerns(const struct path_tree *tree, const char *path);

/* Exchanges the states of all that is below the two. Untouched paths there count as absent. */
void path_tree_swap(struct path_tree *tree, struct path_node *a, struct path_node *b);

#endif
