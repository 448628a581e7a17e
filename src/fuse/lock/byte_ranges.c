/* SPDX-License-Identifier: MIT */
#include "fuse/lock/byte_ranges.h"

static struct range *items_of(const struct byte_ranges *set)
{
    return (struct range *)(void *)set->items.data;
}

/* The ranges from `begin` up to `end` are those that have a byte in common with another. */
struct overlap {
    size_t begin;
    size_t end;
};

static struct overlap find_overlap(const struct byte_ranges *set, struct range range)
{
    const struct range *items = items_of(set);
    size_t count = set->items.bytes / sizeof(*items), begin = 0;
    for (size_t limit = count; begin < limit;) {
        size_t middle = begin + (limit - begin) / 2;
        if (items[middle].last < range.first)
            begin = middle + 1;
        else
            limit = middle;
    }
    size_t end = begin;
    while (end < count && items[end].first <= range.last)
        end++;
    return (struct overlap){begin, end};
}

static void replace(struct byte_ranges *set, struct overlap old, const struct range *with,
                    size_t count)
{
    size_t after = set->items.bytes / sizeof(*with) - old.end;
    array_extend(&set->items, count * sizeof(*with));
    struct range *at = items_of(set) + old.begin;
    memmove(at + count, items_of(set) + old.end, after * sizeof(*with));
    memcpy(at, with, count * sizeof(*with));
    set->items.bytes = (old.begin + count + after) * sizeof(*with);
}

/* Neighbours are merged, or a file that is locked byte by byte would take a range for each. */
void byte_ranges_add(struct byte_ranges *set, struct range range)
{
    const struct range touched = {range.first - (range.first > 0), range.last + 1};
    const struct overlap old = find_overlap(set, touched);
    if (old.begin < old.end && items_of(set)[old.begin].first < range.first)
        range.first = items_of(set)[old.begin].first;
    if (old.begin < old.end && items_of(set)[old.end - 1].last > range.last)
        range.last = items_of(set)[old.end - 1].last;
    replace(set, old, &range, 1);
}

void byte_ranges_remove(struct byte_ranges *set, struct range range)
{
    const struct overlap old = find_overlap(set, range);
    struct range rest[2];
    size_t count = 0;
    if (old.begin == old.end)
        return;
    if (items_of(set)[old.begin].first < range.first)
        rest[count++] = (struct range){items_of(set)[old.begin].first, range.first - 1};
    if (items_of(set)[old.end - 1].last > range.last)
        rest[count++] = (struct range){range.last + 1, items_of(set)[old.end - 1].last};
    replace(set, old, rest, count);
}

bool byte_ranges_contain(const struct byte_ranges *set, uint64_t byte)
{
    const struct overlap found = find_overlap(set, (struct range){byte, byte});
    return found.begin < found.end;
}
