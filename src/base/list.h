/* SPDX-License-Identifier: MIT */
/*
 * list.h - an intrusive, doubly linked list: every operation is O(1).
 *
 * The list is circular through its head, so a link is removed without naming its list, and a list
 * must be initialized and never copied. A zeroed or removed link is in no list. No lock of its own,
 * and objects are neither allocated nor freed here.
 */
#ifndef RAFTFS_BASE_LIST_H
#define RAFTFS_BASE_LIST_H

#include <stddef.h>

#include "base/debug_assert.h"

struct list_link {
    struct list_link *next; /* NULL: in no list */
    struct list_link *prev;
};

struct list {
    struct list_link head;
};

/* The object of type `type` whose member `member` is `link`; NULL for NULL. */
#define list_entry(link, type, member) ((type *)list_object(link, offsetof(type, member)))

static inline void *list_object(const struct list_link *link, size_t offset)
{
    return link ? (char *)link - offset : NULL;
}

static inline void list_init(struct list *list)
{
    list->head.next = list->head.prev = &list->head;
}

static inline bool list_is_empty(const struct list *list)
{
    return list->head.next == &list->head;
}

static inline bool list_is_linked(const struct list_link *link)
{
    return link->next != NULL;
}

/* The link after `link`; NULL after the last. */
static inline struct list_link *list_next(const struct list *list, const struct list_link *link)
{
    return link->next == &list->head ? NULL : link->next;
}

/* NULL if the list is empty. */
static inline struct list_link *list_first(const struct list *list)
{
    return list_next(list, &list->head);
}

static inline struct list_link *list_last(const struct list *list)
{
    return list_is_empty(list) ? NULL : list->head.prev;
}

/* The link must be in no list. */
static inline void list_insert_before(struct list_link *position, struct list_link *link)
{
    debug_assert(!list_is_linked(link));
    link->next = position;
    link->prev = position->prev;
    position->prev->next = link;
    position->prev = link;
}

static inline void list_push_back(struct list *list, struct list_link *link)
{
    list_insert_before(&list->head, link);
}

static inline void list_push_front(struct list *list, struct list_link *link)
{
    list_insert_before(list->head.next, link);
}

/* The link must be in a list. */
static inline void list_remove(struct list_link *link)
{
    debug_assert(list_is_linked(link));
    debug_assert(link->next->prev == link && link->prev->next == link);
    link->next->prev = link->prev;
    link->prev->next = link->next;
    link->next = link->prev = NULL;
}

/* Removes the link if it is in a list. */
static inline void list_unlink(struct list_link *link)
{
    if (list_is_linked(link))
        list_remove(link);
}

/* Removes and returns the first link; NULL if the list is empty. */
static inline struct list_link *list_pop_front(struct list *list)
{
    struct list_link *link = list_first(list);
    if (link) {
        list->head.next = link->next;
        link->next->prev = &list->head;
        link->next = link->prev = NULL;
    }
    return link;
}

/* Appends all of `from` to `to`; `from` is empty afterwards. */
static inline void list_splice(struct list *to, struct list *from)
{
    if (list_is_empty(from))
        return;
    from->head.next->prev = to->head.prev;
    to->head.prev->next = from->head.next;
    from->head.prev->next = &to->head;
    to->head.prev = from->head.prev;
    list_init(from);
}

/* First to last. The body may remove the current link, but no other. */
#define list_for_each(link, list)                                    \
    for (struct list_link * (link) = list_first(list), *link##_next; \
         (link) && (link##_next = list_next(list, link), 1); (link) = link##_next)

/* The objects, first to last. The body must not remove the current one. */
/* NOLINTBEGIN(bugprone-macro-parentheses): a type and a member cannot have any */
#define list_for_each_entry(type, item, list, member)                   \
    for (type *item = list_entry(list_first(list), type, member); item; \
         item = list_entry(list_next(list, &item->member), type, member))
/* NOLINTEND(bugprone-macro-parentheses) */

#endif
