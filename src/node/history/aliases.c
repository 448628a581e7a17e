/* SPDX-License-Identifier: MIT */
#include "node/history/aliases.h"

#include <stdio.h>

#include "node/history/path_tree.h"
#include "node/history/renames.h"

struct place {
    struct map_link link; /* by the address of its node in the tree */
    struct alias alias;
    bool is_vacant; /* another rename has taken its files on */
};

/* The tree finds the few places that a rename concerns: each deployment may have added one. */
struct search {
    struct path_tree tree;
    struct map places;
    struct place *origin; /* the path itself, which never becomes vacant */
};

static struct place *place_at(const struct search *search, const struct path_node *node)
{
    return map_entry(map_find(&search->places, (uintptr_t)node), struct place, link);
}

/* Takes `alias.path`. Renames that repeat, as deployments do, widen one alias. */
static struct place *add(struct search *search, struct alias alias)
{
    struct path_node *node = path_tree_node(&search->tree, alias.path);
    struct place *place = place_at(search, node);
    if (!place) {
        place = memory_alloc(sizeof(*place));
        *place = (struct place){.alias = alias};
        map_insert(&search->places, (uintptr_t)node, &place->link);
        path_tree_watch(node);
        return place;
    }
    struct alias *same = &place->alias;
    same->since = same->since < alias.since ? same->since : alias.since;
    same->until = same->until > alias.until ? same->until : alias.until;
    same->is_below |= alias.is_below;
    place->is_vacant = false;
    memory_free(alias.path);
    return place;
}

/* Adds to `moved` the part of the node's place, if any, that goes from `from` to `to`. */
static void carry(struct search *search, const struct path_node *node, const char *from,
                  const char *to, struct array *moved)
{
    struct place *old = place_at(search, node);
    if (!old || old->is_vacant)
        return;
    bool is_whole = archive_is_within(old->alias.path, from);
    const char *rest = is_whole ? old->alias.path + strlen(from) : "";
    size_t bytes = strlen(to) + strlen(rest) + 1;
    if (bytes > PATH_MAX)
        return;
    struct alias alias = {.path = memory_alloc(bytes), .is_below = rest[0]};
    snprintf(alias.path, bytes, "%s%s", to, rest);
    array_append(moved, &alias, sizeof(alias));
    old->is_vacant = is_whole && old != search->origin;
}

static void carry_all(struct search *search, const char *from, const char *to, struct array *moved)
{
    if (!path_tree_concerns(&search->tree, from))
        return;
    const struct path_node *top = path_tree_node(&search->tree, from);
    for (const struct path_node *above = top->parent; above; above = above->parent)
        carry(search, above, from, to, moved);
    for (const struct path_node *n = top; n; n = path_tree_next(top, n, n->above_watched))
        carry(search, n, from, to, moved);
}

/* With `backward`, undoes it. */
static void follow_rename(struct search *search, const struct record *r, bool backward)
{
    bool is_reversed = (r->head.kind == RECORD_MOVED_TO) != backward;
    const char *from = is_reversed ? r->other : r->path, *to = is_reversed ? r->path : r->other;
    struct array moved = {0};
    carry_all(search, from, to, &moved);
    if (r->head.kind == RECORD_EXCHANGE)
        carry_all(search, to, from, &moved);
    for (size_t i = 0; i < moved.bytes / sizeof(struct alias); i++) {
        struct alias alias = ((struct alias *)moved.data)[i];
        alias.since = backward ? 0 : r->head.index;
        alias.until = r->head.index;
        if (archive_is_within(alias.path, search->origin->alias.path))
            memory_free(alias.path);
        else
            add(search, alias);
    }
    array_free(&moved);
}

static uint64_t first_seq_of_rename(const struct record *r)
{
    return r->head.seq - (r->head.flags & RECORD_SECOND ? 1 : 0);
}

static void search_free(struct search *search)
{
    map_for_each (link, &search->places) {
        struct place *place = map_entry(link, struct place, link);
        map_remove(&search->places, link);
        memory_free(place->alias.path);
        memory_free(place);
    }
    map_close(&search->places);
    path_tree_free(&search->tree);
}

void aliases_visit(struct archive *a, const char *path, alias_visitor *visit, void *ctx)
{
    struct array copies = {0}, renames = {0};
    size_t count = renames_read(a, 0, &copies, &renames);
    const struct record *each = (const void *)renames.data;
    for (int backward = 0; backward <= 1; backward++) {
        struct search search;
        path_tree_init(&search.tree);
        map_init(&search.places);
        search.origin = add(&search, (struct alias){.path = memory_strdup(path)});
        uint64_t followed = 0; /* either record of a rename may be missing */
        for (size_t i = 0; i < count; i++) {
            const struct record *r = &each[backward ? count - 1 - i : i];
            if (r->head.kind >= RECORD_FORGET)
                continue;
            if (first_seq_of_rename(r) != followed)
                follow_rename(&search, r, backward);
            followed = first_seq_of_rename(r);
        }
        const struct path_node *root = search.tree.root;
        for (const struct path_node *n = root; n; n = path_tree_next(root, n, n->above_watched)) {
            const struct place *place = place_at(&search, n);
            if (place && place != search.origin)
                visit(a, &place->alias, ctx);
        }
        search_free(&search);
    }
    array_free(&copies);
    array_free(&renames);
}
