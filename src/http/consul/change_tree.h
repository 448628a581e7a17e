/* SPDX-License-Identifier: MIT */
/*
 * change_tree.h - a radix tree that gives the log index of the last change of any key or prefix.
 *
 * It is exact until it exceeds its memory limit. Then it *collapses* each subtree that no lookup
 * has entered: its top node remains, and counts as a change of all beneath it. So an answer is
 * never too early, and that of a key or prefix that clients keep asking for does not move.
 *
 * Pure; one thread at a time, also for lookups.
 */
#ifndef RAFTFS_HTTP_CONSUL_CHANGE_TREE_H
#define RAFTFS_HTTP_CONSUL_CHANGE_TREE_H

#include <stddef.h>
#include <stdint.h>

/* Each is also a change of every prefix of its name. A directory's name ends in a slash. */
enum change_kind {
    CHANGE_KEY,
    CHANGE_SUBTREE,    /* of all that begins with the name */
    CHANGE_MKDIR,      /* affects what is beneath it, but changes nothing there */
    CHANGE_ATTRIBUTES, /* of a directory: as CHANGE_SUBTREE, unless it was made at that index */
};

/* Log indexes; 0: never. */
struct change_marks {
    uint64_t changed;  /* the keys may have changed */
    uint64_t affected; /* that, or a directory above them was made, which may deny access */
};

/* Empty if all but the limit is zero. */
struct change_tree {
    size_t limit_bytes;
    size_t bytes;
    struct change_node *root;
};

/* Changes may come in any order, and again. */
void change_tree_add(struct change_tree *tree, const char *name, size_t bytes,
                     enum change_kind kind, uint64_t index);

/* Raises the marks to those of a key, or of all keys with that prefix. */
void change_tree_find(struct change_tree *tree, const char *name, bool is_prefix,
                      struct change_marks *marks);

void change_tree_clear(struct change_tree *tree);

#endif
