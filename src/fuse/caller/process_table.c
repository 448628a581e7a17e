/* SPDX-License-Identifier: MIT */
#include "fuse/caller/process_table.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/array_items.h"
#include "base/map.h"
#include "base/memory.h"

enum {
    RANGES = DESCRIPTORS_MOST + 1,
    UNSORTED = -1,
    /* So few are all compared. Unlike bisection, that is not misled by a number that is reused. */
    FEW_FILES = 4,
};

struct listing {
    struct descriptors list;
    int *first;          /* for each item the lowest one with its open file; or UNSORTED */
    struct array sorted; /* of those lowest ones, by compare() */
    bool has_gaps;       /* an item is missing there, because kcmp(2) has failed on it */
};

struct entry {
    struct map_link link; /* by thread */
    unsigned known_facts; /* bits */
    int64_t facts[PROCESS_FACTS];
    bool is_skipped;
    struct listing *listings[RANGES];
    bool has_maps;
    struct maps maps;
};

struct process_table {
    struct file_filter filter;
    struct map entries;
};

struct process_table *process_table_new(struct file_filter filter)
{
    struct process_table *t = memory_alloc(sizeof(*t));
    t->filter = filter;
    map_init(&t->entries);
    return t;
}

static void free_listing(struct listing *l)
{
    if (!l)
        return;
    memory_free(l->list.items);
    memory_free(l->first);
    array_free(&l->sorted);
    memory_free(l);
}

void process_table_free(struct process_table *t)
{
    map_for_each (link, &t->entries) {
        struct entry *e = map_entry(link, struct entry, link);
        for (int range = 0; range < RANGES; range++)
            free_listing(e->listings[range]);
        memory_free(e->maps.items);
    }
    map_free_all(&t->entries, offsetof(struct entry, link));
    memory_free(t);
}

static struct entry *entry_of(struct process_table *t, pid_t thread)
{
    struct entry *e = map_entry(map_find(&t->entries, (uint64_t)thread), struct entry, link);
    if (!e) {
        e = memory_zalloc(sizeof(*e));
        e->is_skipped = thread <= 0;
        map_insert(&t->entries, (uint64_t)thread, &e->link);
    }
    return e;
}

void process_table_skip(struct process_table *t, pid_t process)
{
    struct entry *e = entry_of(t, process);
    e->is_skipped = true;
    e->known_facts |= 1u << FACT_STARTED_US | 1u << FACT_LIVE_THREAD;
    e->facts[FACT_LIVE_THREAD] = process;
}

bool process_table_is_skipped(struct process_table *t, pid_t process)
{
    return entry_of(t, process)->is_skipped;
}

/* ---- Processes ---- */

int64_t process_table_fact(struct process_table *t, pid_t thread, enum process_fact fact)
{
    if (thread <= 0)
        return fact == FACT_PARENT ? -1 : 0;
    struct entry *e = entry_of(t, thread);
    if (!(e->known_facts & 1u << fact))
        e->facts[fact] = process_source_fact(thread, fact);
    e->known_facts |= 1u << fact;
    return e->facts[fact];
}

bool process_table_is_younger(struct process_table *t, pid_t process, uint64_t than_us)
{
    return (uint64_t)process_table_fact(t, process, FACT_STARTED_US) + process_tick_us() > than_us;
}

enum answer process_table_descends(struct process_table *t, pid_t process, pid_t ancestor)
{
    for (int i = 0; i < PROCESS_MAX_GENERATIONS; i++) {
        process = (pid_t)process_table_fact(t, process, FACT_PARENT);
        if (process <= 0)
            return process == 0 ? ANSWER_NO : ANSWER_UNKNOWN;
        if (process == ancestor)
            return ANSWER_YES;
    }
    return ANSWER_UNKNOWN;
}

/* ---- Descriptors and mappings ---- */

const struct descriptors *process_table_descriptors(struct process_table *t, pid_t thread,
                                                    enum descriptors_range range)
{
    struct entry *e = entry_of(t, thread);
    if (e->listings[range])
        return &e->listings[range]->list;
    for (int other = 0; range == DESCRIPTORS_ALL && other < RANGES; other++)
        if (e->listings[other] && e->listings[other]->list.extent == DESCRIPTORS_COMPLETE)
            return &e->listings[other]->list;
    struct listing *l = e->listings[range] = memory_zalloc(sizeof(*l));
    l->list = e->is_skipped ? (struct descriptors){.thread = thread, .extent = DESCRIPTORS_HIDDEN}
                            : process_source_descriptors(thread, range, t->filter);
    if (l->list.count)
        l->first = memory_alloc((size_t)l->list.count * sizeof(*l->first));
    for (int i = 0; i < l->list.count; i++)
        l->first[i] = UNSORTED;
    return &l->list;
}

bool process_table_probe(struct process_table *t, pid_t thread, int number, struct file_id *file)
{
    if (entry_of(t, thread)->is_skipped)
        return false;
    const struct descriptors found = process_source_descriptor(thread, number, t->filter);
    if (found.count)
        *file = found.items[0].file;
    memory_free(found.items);
    return found.count > 0;
}

const struct maps *process_table_maps(struct process_table *t, pid_t thread)
{
    struct entry *e = entry_of(t, thread);
    if (!e->has_maps && !e->is_skipped)
        e->maps = process_source_maps(thread, t->filter);
    e->has_maps = true;
    return &e->maps;
}

/* ---- Open files ---- */

static struct listing *listing_of(const struct descriptors *list)
{
    return map_entry(list, struct listing, list);
}

/* By what /proc shows. */
static enum file_order compare_looks(const struct descriptor *a, const struct descriptor *b)
{
    if (a->file.ino != b->file.ino)
        return a->file.ino < b->file.ino ? FILE_ORDER_LESS : FILE_ORDER_GREATER;
    const int difference = (a->flags & O_ACCMODE) - (b->flags & O_ACCMODE);
    return difference < 0 ? FILE_ORDER_LESS : difference ? FILE_ORDER_GREATER : FILE_ORDER_SAME;
}

/* kcmp(2) would wait for a process in execve(2). */
static enum file_order ask_kernel(const struct descriptors *a, int i, const struct descriptors *b,
                                  int k)
{
    if (a->executes || b->executes)
        return FILE_ORDER_UNKNOWN;
    return process_source_compare(a->thread, a->items[i].number, b->thread, b->items[k].number);
}

enum file_order process_table_compare(const struct descriptors *a, int i,
                                      const struct descriptors *b, int k)
{
    const enum file_order order = compare_looks(&a->items[i], &b->items[k]);
    return order == FILE_ORDER_SAME ? ask_kernel(a, i, b, k) : order;
}

bool process_table_differs(const struct descriptors *a, int i, const struct descriptors *b, int k)
{
    const enum file_order order = a == b && i == k ? FILE_ORDER_SAME : ask_kernel(a, i, b, k);
    return order == FILE_ORDER_LESS || order == FILE_ORDER_GREATER;
}

static void drop_sorted(struct listing *l, size_t at)
{
    int *sorted = array_items(int, &l->sorted);
    l->sorted.bytes -= sizeof(int);
    memmove(sorted + at, sorted + at + 1, l->sorted.bytes - at * sizeof(int));
    l->has_gaps = true;
}

/*
 * Looks for item k of `own` among the sorted ones. *at is where it is, or where it belongs. A
 * descriptor that has been closed since it was listed cannot be compared, and is dropped.
 */
static enum file_order locate(const struct descriptors *own, int k, struct listing *l, size_t *at)
{
    size_t low = 0, high = array_count(int, &l->sorted);
    for (*at = 0; low < high;) {
        const bool bisects = high - low > FEW_FILES;
        const size_t probe = bisects ? (low + high) / 2 : low;
        const enum file_order order =
            process_table_compare(own, k, &l->list, array_items(int, &l->sorted)[probe]);
        if (order == FILE_ORDER_SAME) {
            *at = probe;
            return order;
        }
        if (order == FILE_ORDER_UNKNOWN) {
            if (ask_kernel(own, k, own, k) == FILE_ORDER_UNKNOWN)
                return order;
            drop_sorted(l, probe);
            high--;
        } else if (order == FILE_ORDER_GREATER) {
            *at = low = probe + 1;
        } else if (bisects) {
            high = probe;
        } else {
            low++;
        }
    }
    return FILE_ORDER_LESS;
}

static void sort_item(struct listing *l, int k)
{
    size_t at;
    const enum file_order order = locate(&l->list, k, l, &at);
    l->first[k] = order == FILE_ORDER_SAME ? array_items(int, &l->sorted)[at] : k;
    l->has_gaps |= order == FILE_ORDER_UNKNOWN;
    if (order != FILE_ORDER_LESS)
        return;
    array_extend(&l->sorted, sizeof(int));
    int *sorted = array_items(int, &l->sorted);
    memmove(sorted + at + 1, sorted + at, l->sorted.bytes - (at + 1) * sizeof(int));
    sorted[at] = k;
}

/* Those of the first `count` items that look like the descriptor. False if there is none. */
static bool sort_alike(struct listing *l, int count, const struct descriptor *d)
{
    bool any = false;
    for (int i = 0; i < count; i++) {
        if (compare_looks(&l->list.items[i], d) != FILE_ORDER_SAME)
            continue;
        any = true;
        if (l->first[i] == UNSORTED)
            sort_item(l, i);
    }
    return any;
}

bool process_table_is_duplicate(const struct descriptors *own, int k)
{
    struct listing *l = listing_of(own);
    if (l->first[k] == UNSORTED)
        sort_alike(l, k + 1, &own->items[k]);
    return l->first[k] != k;
}

static int compare_numbers(const void *number, const void *descriptor)
{
    return *(const int *)number - ((const struct descriptor *)descriptor)->number;
}

/* An inherited descriptor usually keeps its number, which saves the sorting. */
enum answer process_table_shares(const struct descriptors *own, int k,
                                 const struct descriptors *other, int *at)
{
    struct listing *l = listing_of(other);
    const enum answer if_absent =
        other->extent == DESCRIPTORS_COMPLETE ? ANSWER_NO : ANSWER_UNKNOWN;
    if (other->count == 0)
        return if_absent;
    const struct descriptor *same = bsearch(&own->items[k].number, other->items,
                                            (size_t)other->count, sizeof(*same), compare_numbers);
    if (same) {
        *at = (int)(same - other->items);
        if (own->thread == other->thread || ask_kernel(own, k, other, *at) == FILE_ORDER_SAME)
            return ANSWER_YES;
    }
    if (!sort_alike(l, other->count, &own->items[k]))
        return if_absent;
    size_t place;
    const enum file_order order = locate(own, k, l, &place);
    if (order != FILE_ORDER_SAME)
        return order == FILE_ORDER_UNKNOWN || l->has_gaps ? ANSWER_UNKNOWN : if_absent;
    *at = array_items(int, &l->sorted)[place];
    return ANSWER_YES;
}
