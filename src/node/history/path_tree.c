/* SPDX-License-Identifier: MIT */
#include "node/history/path_tree.h"

#include <xxhash.h>

static uint64_t key_of(const struct path_node *dir, const char *name, size_t bytes)
{
    return XXH3_64bits_withSeed(name, bytes, (uintptr_t)dir);
}

static struct path_node *find_child(const struct path_tree *tree, const struct path_node *dir,
                                    const char *name, size_t bytes)
{
    for (struct map_link *link = map_find(&tree->nodes, key_of(dir, name, bytes)); link;
         link = map_next(link)) {
        struct path_node *node = map_entry(link, struct path_node, link);
        if (node->parent == dir && strncmp(node->name, name, bytes) == 0 && !node->name[bytes])
            return node;
    }
    return NULL;
}

struct path_node *path_tree_child(struct path_tree *tree, struct path_node *dir, const char *name,
                                  size_t bytes)
{
    struct path_node *node = find_child(tree, dir, name, bytes);
    if (node)
        return node;
    node = memory_zalloc(sizeof(*node) + bytes + 1);
    memcpy(node->name, name, bytes);
    node->parent = dir;
    if (dir) {
        node->sibling = dir->child;
        dir->child = node;
    }
    map_insert(&tree->nodes, key_of(dir, name, bytes), &node->link);
    return node;
}

struct path_node *path_tree_node(struct path_tree *tree, const char *path)
{
    struct path_node *node = tree->root;
    for (size_t bytes; *path == '/'; path += bytes) {
        bytes = strcspn(++path, "/");
        node = path_tree_child(tree, node, path, bytes);
    }
    return node;
}

void path_tree_init(struct path_tree *tree)
{
    *tree = (struct path_tree){0};
    map_init(&tree->nodes);
    array_extend(&tree->xattrs, 0);
    tree->root = path_tree_child(tree, NULL, "", 0);
}

void path_tree_free(struct path_tree *tree)
{
    map_free_all(&tree->nodes, offsetof(struct path_node, link));
    array_free(&tree->xattrs);
}

struct path_node *path_tree_next(const struct path_node *top, const struct path_node *node,
                                 bool descends)
{
    if (descends && node->child)
        return node->child;
    while (node != top && !node->sibling)
        node = node->parent;
    return node == top ? NULL : node->sibling;
}

const char *path_tree_path(const struct path_node *node, struct array *path)
{
    size_t bytes = 0;
    for (const struct path_node *n = node; n->parent; n = n->parent)
        bytes += 1 + strlen(n->name);
    path->bytes = 0;
    char *at = (char *)array_extend(path, bytes + 1) + bytes;
    *at = '\0';
    for (; node->parent; node = node->parent) {
        at -= strlen(node->name);
        memcpy(at, node->name, strlen(node->name));
        *--at = '/';
    }
    return path->data;
}

void path_tree_watch(struct path_node *node)
{
    node->watched = true;
    while ((node = node->parent))
        node->above_watched = true;
}

bool path_tree_concerns(const struct path_tree *tree, const char *path)
{
    const struct path_node *node = tree->root;
    for (size_t bytes; node && !node->watched && *path == '/'; path += bytes) {
        bytes = strcspn(++path, "/");
        node = find_child(tree, node, path, bytes);
    }
    return node && (node->watched || node->above_watched);
}

static void put_state(struct path_node *node, struct path_state state)
{
    if (state.knowledge == PATH_UNTOUCHED)
        state = (struct path_state){
            .knowledge = PATH_KNOWN, .until = UINT64_MAX, .forgotten = state.forgotten};
    node->state = state;
    if (node->dropped)
        node->state.knowledge = PATH_UNKNOWN;
}

/* Without recursion: a tree may be of any depth. */
void path_tree_swap(struct path_tree *tree, struct path_node *a, struct path_node *b)
{
    struct pair {
        struct path_node *a, *b;
    } pair = {a, b};
    struct array pairs = {0};
    bool forgotten = a->state.forgotten;
    a->state.forgotten = b->state.forgotten;
    b->state.forgotten = forgotten;
    array_append(&pairs, &pair, sizeof(pair));
    while (pairs.bytes) {
        pairs.bytes -= sizeof(pair);
        memcpy(&pair, pairs.data + pairs.bytes, sizeof(pair));
        for (const struct path_node *y = pair.b->child; y; y = y->sibling)
            path_tree_child(tree, pair.a, y->name, strlen(y->name));
        for (struct path_node *x = pair.a->child; x; x = x->sibling) {
            struct path_node *y = path_tree_child(tree, pair.b, x->name, strlen(x->name));
            struct path_state state = x->state;
            put_state(x, y->state);
            put_state(y, state);
            *(struct pair *)array_extend(&pairs, sizeof(pair)) = (struct pair){x, y};
        }
    }
    array_free(&pairs);
}
