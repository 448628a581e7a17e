/* SPDX-License-Identifier: MIT */
/* array_items.h - an array (array.h) whose items all have one type. */
#ifndef RAFTFS_BASE_ARRAY_ITEMS_H
#define RAFTFS_BASE_ARRAY_ITEMS_H

#include "base/array.h"

/* NOLINTBEGIN(bugprone-macro-parentheses): a type and a name cannot have any */
#define array_items(type, array) ((type *)(void *)(array)->data)
#define array_count(type, array) ((array)->bytes / sizeof(type))

/* The new last item, which is not zeroed. */
#define array_add(type, array) ((type *)array_extend(array, sizeof(type)))

/* The body must not add to the array. */
#define array_for_each(type, item, array)       \
    for (type *item = array_items(type, array); \
         item && (const char *)item < (array)->data + (array)->bytes; item++)
/* NOLINTEND(bugprone-macro-parentheses) */

#endif
