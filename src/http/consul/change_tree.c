/* SPDX-License-Identifier: MIT */
#include "http/consul/change_tree.h"

#include "base/array.h"
#include "base/number.h"

/* Its name is the labels from the root down to it. Siblings differ in their first byte. */
struct change_node {
    struct change_node *child, *sibling;
    uint64_t latest;  /* of all changes of this node and beneath it */
    uint64_t key;     /* CHANGE_KEY */
    uint64_t subtree; /* CHANGE_SUBTREE */
    uint64_t made;    /* CHANGE_MKDIR */
    uint32_t label_bytes;
    bool entered; /* by a lookup */
    char label[];
};

static struct change_node *new_node(struct change_tree *tree, const char *label, size_t bytes)
{
    struct change_node *node = memory_zalloc(sizeof(*node) + bytes);
    node->label_bytes = (uint32_t)bytes;
    memcpy(node->label, label, bytes);
    tree->bytes += sizeof(*node) + bytes;
    return node;
}

static void free_node(struct change_tree *tree, struct change_node *node)
{
    tree->bytes -= sizeof(*node) + node->label_bytes;
    memory_free(node);
}

/* With its siblings and all beneath them. A tree can be too deep for recursion. */
static void free_nodes(struct change_tree *tree, struct change_node *node)
{
    while (node) {
        struct change_node *next = node->child ? node->child : node->sibling;
        if (node->child) {
            node->child = next->sibling;
            next->sibling = node;
        } else {
            free_node(tree, node);
        }
        node = next;
    }
}

void change_tree_clear(struct change_tree *tree)
{
    free_nodes(tree, tree->root);
    tree->root = NULL;
}

/* The link to the child whose label begins with that byte; else the one at the end of the list. */
static struct change_node **find_child(struct change_node *parent, char first)
{
    struct change_node **link = &parent->child;
    while (*link && (*link)->label[0] != first)
        link = &(*link)->sibling;
    return link;
}

static size_t common_bytes(const struct change_node *node, const char *name, size_t bytes)
{
    size_t count = 0;
    while (count < bytes && count < node->label_bytes && node->label[count] == name[count])
        count++;
    return count;
}

/* ---- Adding ---- */

/* Returns a node with the start of its label, to take its place. Its only child has the rest. */
static struct change_node *split(struct change_tree *tree, struct change_node *node, size_t at)
{
    struct change_node *upper = new_node(tree, node->label, at);
    upper->sibling = node->sibling;
    upper->latest = node->latest;
    upper->entered = node->entered;
    node->sibling = NULL;
    node->label_bytes -= (uint32_t)at;
    memmove(node->label, node->label + at, node->label_bytes);
    upper->child = memory_realloc(node, sizeof(*node) + node->label_bytes);
    tree->bytes -= at;
    return upper;
}

/* Collapses what no lookup has entered. With `forgets`, earlier lookups count no longer. */
static void collapse(struct change_tree *tree, bool forgets)
{
    struct array stack = {0};
    array_append(&stack, &tree->root, sizeof(void *));
    while (stack.bytes > 0) {
        struct change_node *node;
        stack.bytes -= sizeof(void *);
        memcpy(&node, stack.data + stack.bytes, sizeof(void *));
        if (!node->entered && node->child) {
            free_nodes(tree, node->child);
            node->child = NULL;
            node->subtree = node->latest;
        }
        node->entered = node->entered && !forgets;
        for (struct change_node *child = node->child; child; child = child->sibling)
            array_append(&stack, &child, sizeof(void *));
    }
    array_free(&stack);
}

/* If lookups keep over half of the limit, only those that are repeated count the next time. */
static void free_up_memory(struct change_tree *tree)
{
    collapse(tree, false);
    if (tree->bytes > tree->limit_bytes / 2)
        collapse(tree, true);
}

void change_tree_add(struct change_tree *tree, const char *name, size_t bytes,
                     enum change_kind kind, uint64_t index)
{
    if (!tree->root)
        tree->root = new_node(tree, "", 0);
    struct change_node *node = tree->root;
    raise_to(&node->latest, index);
    for (size_t at = 0; at < bytes; at += node->label_bytes) {
        struct change_node **link = find_child(node, name[at]);
        if (!*link)
            *link = new_node(tree, name + at, bytes - at);
        size_t common = common_bytes(*link, name + at, bytes - at);
        if (common < (*link)->label_bytes)
            *link = split(tree, *link, common);
        node = *link;
        raise_to(&node->latest, index);
    }
    if (kind == CHANGE_KEY)
        raise_to(&node->key, index);
    else if (kind == CHANGE_MKDIR)
        raise_to(&node->made, index);
    else if (kind == CHANGE_SUBTREE || node->made != index)
        raise_to(&node->subtree, index);
    if (tree->bytes > tree->limit_bytes)
        free_up_memory(tree);
}

/* ---- Looking up ---- */

void change_tree_find(struct change_tree *tree, const char *name, bool is_prefix,
                      struct change_marks *marks)
{
    size_t bytes = strlen(name);
    for (struct change_node *node = tree->root; node; node = *find_child(node, *name)) {
        size_t common = common_bytes(node, name, bytes);
        if (common == bytes && is_prefix)
            raise_to(&marks->changed, node->latest);
        node->entered = true; /* also halfway, where a later change may split it */
        if (common < node->label_bytes)
            break;
        raise_to(&marks->changed, node->subtree);
        raise_to(&marks->affected, node->made);
        if (common == bytes) {
            raise_to(&marks->changed, node->key);
            break;
        }
        name += common;
        bytes -= common;
    }
    raise_to(&marks->affected, marks->changed);
}
