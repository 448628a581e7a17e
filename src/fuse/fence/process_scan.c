/* SPDX-License-Identifier: MIT */
#include "fuse/fence/process_scan.h"

#include <search.h>
#include <stdlib.h>

#include "base/array_items.h"
#include "base/clock.h"
#include "base/memory.h"
#include "fuse/fence/lineage.h"
#include "fuse/file/handle.h"

enum { EXIT_POLL_US = 5000, MOST_IDLE_POLLS = 50, MOST_EXIT_POLLS = 400 };

/* ---- Questions ---- */

static int compare_ids(const void *id, const void *process)
{
    return *(const pid_t *)id - ((const struct scanned_process *)process)->id;
}

static const struct scanned_process *find_process(const struct process_scan *scan, pid_t id)
{
    return id && scan->count
               ? bsearch(&id, scan->processes, scan->count, sizeof(*scan->processes), compare_ids)
               : NULL;
}

const struct scanned_process *process_scan_find(const struct process_scan *scan, pid_t thread)
{
    return find_process(scan, process_table_id(scan->threads, thread));
}

const struct scanned_process *process_scan_parent(const struct process_scan *scan,
                                                  const struct scanned_process *p)
{
    return find_process(scan, p->parent);
}

bool process_scan_descends(const struct process_scan *scan, const struct scanned_process *p,
                           pid_t ancestor)
{
    for (int i = 0; i < PROCESS_MAX_GENERATIONS && (p = process_scan_parent(scan, p)); i++)
        if (p->id == ancestor)
            return true;
    return false;
}

bool process_scan_has_ancestor(const struct process_scan *scan, const struct scanned_process *p,
                               bool (*matches)(const struct scanned_process *p, const void *ctx),
                               const void *ctx)
{
    for (int i = 0; p && i < PROCESS_MAX_GENERATIONS; i++) {
        const struct scanned_process *leader = find_process(scan, p->session);
        if (leader && leader != p && !leader->is_zombie && matches(leader, ctx))
            return true;
        p = process_scan_parent(scan, p);
        if (p && matches(p, ctx))
            return true;
    }
    return p != nullptr;
}

/* /proc shows either number of an alias (file/inode.h). */
static uint64_t other_number(const struct handle *handle)
{
    return handle_st_ino(handle);
}

static bool may_be(const struct scanned_file *file, const struct handle *handle, bool or_mapped)
{
    return (file->ino == handle->nodeid || file->ino == other_number(handle)) &&
           (file->access == SCAN_MAPPED ? or_mapped && handle_reads(handle)
                                        : file->access == (handle->flags & O_ACCMODE));
}

bool process_scan_has_file(const struct process_scan *scan, const struct scanned_process *p,
                           const struct handle *handle, bool or_mapped)
{
    for (size_t i = p->first_file; i < p->first_file + p->file_count; i++)
        if (may_be(&scan->files[i], handle, or_mapped))
            return true;
    return false;
}

size_t process_scan_count_fenced(const struct process_scan *scan, const struct handle *handle)
{
    size_t count = 0;
    for (const struct scanned_process *p = scan->processes; p < scan->processes + scan->count; p++)
        for (size_t i = p->first_file; p->is_fenced && i < p->first_file + p->file_count; i++)
            count += scan->files[i].is_distinct && may_be(&scan->files[i], handle, false);
    return count;
}

static bool has_lookalike(const struct handle *lost)
{
    list_for_each_entry (const struct handle, h, &lost->inode->handles, of_inode)
        if (h != lost && h->fence.lost && other_number(h) == other_number(lost))
            return true;
    return false;
}

bool process_scan_accounts_for(const struct process_scan *scan, const struct handle *lost)
{
    const struct scanned_process *opener = process_scan_find(scan, handle_opener(lost));
    if (opener && process_scan_has_file(scan, opener, lost, true))
        return true;
    if (has_lookalike(lost))
        return false;
    for (size_t i = 0; i < scan->count; i++)
        if (scan->processes[i].lost_ino &&
            process_scan_has_file(scan, &scan->processes[i], lost, true))
            return true;
    return false;
}

/* ---- Reading ---- */

struct process_scan process_scan_view(const struct scan_arrays *arrays,
                                      struct process_table *threads)
{
    return (struct process_scan){.is_known = true,
                                 .processes =
                                     array_items(struct scanned_process, &arrays->processes),
                                 .count = array_count(struct scanned_process, &arrays->processes),
                                 .files = array_items(struct scanned_file, &arrays->files),
                                 .threads = threads};
}

static struct scanned_process *add_process(struct scan_reader *r, struct scanned_process p)
{
    p.first_file = array_count(struct scanned_file, &r->found.files);
    p.file_count = 0;
    return memcpy(array_add(struct scanned_process, &r->found.processes), &p, sizeof(p));
}

static void add_file(struct scan_reader *r, struct scanned_process *p, struct scanned_file file)
{
    *array_add(struct scanned_file, &r->found.files) = file;
    p->file_count++;
}

static bool has_lost_lock(const struct scanned_process *p, const void *ctx)
{
    (void)ctx;
    return p->lost_ino != 0;
}

/* One that has taken the lock again is free, so the ancestors alone do not tell. */
static void fence_descendants(struct scan_reader *r, struct holder_search *s, enum search_kind kind)
{
    const struct process_scan scan = process_scan_view(&r->found, s->table);
    array_for_each (struct scanned_process, p, &r->found.processes)
        p->is_fenced = p->is_fenced || p->lost_ino ||
                       (process_scan_has_ancestor(&scan, p, has_lost_lock, NULL) &&
                        lineage_find(s, p->id, kind).answer == ANSWER_YES);
}

struct first_pass {
    struct scan_reader *reader;
    struct holder_search *search;
};

static void read_process(void *ctx, pid_t id)
{
    const struct first_pass *pass = ctx;
    struct scan_reader *r = pass->reader;
    struct process_table *t = pass->search->table;
    r->reading = id;
    struct scanned_process *p = add_process(
        r, (struct scanned_process){.id = id,
                                    .parent = process_table_parent(t, id),
                                    .session = process_table_session(t, id),
                                    .user = (uid_t)process_table_fact(t, id, FACT_OWNER),
                                    .is_blocked = process_table_is_skipped(t, id)});
    const pid_t thread = process_table_live_thread(t, id);
    const struct descriptors *all = process_table_descriptors(t, thread, DESCRIPTORS_ALL);
    p->is_hidden = all->extent == DESCRIPTORS_HIDDEN;
    p->shows_mappings = p->is_zombie = process_table_fact(t, thread, FACT_IS_ZOMBIE);
    p->is_exiting = !p->is_zombie && p->session && /* a kernel thread has none */
                    process_table_fact(t, thread, FACT_PHASE) == PROCESS_EXITS;
    for (const struct descriptor *d = all->items; d && d < all->items + all->count; d++)
        if (r->wanted.wants(r->wanted.ctx, d->file))
            add_file(r, p,
                     (struct scanned_file){.ino = d->file.ino, .access = d->flags & O_ACCMODE});
    p->lost_ino = lineage_find_self(pass->search, id, SEARCH_AT_LOSS).ino;
    r->reading = 0;
}

struct item {
    const struct descriptors *list;
    int at;
};

/* Descriptors that cannot be compared count as one. */
static int compare_items(const void *left, const void *right)
{
    const struct item *a = left, *b = right;
    const enum file_order order = process_table_compare(a->list, a->at, b->list, b->at);
    return (order == FILE_ORDER_GREATER) - (order == FILE_ORDER_LESS);
}

/* Whether the search tree had no descriptor of that open file. */
static bool add_item(void **tree, struct item item)
{
    struct item *copy = memcpy(memory_alloc(sizeof(item)), &item, sizeof(item));
    struct item **node = tsearch(copy, tree, compare_items);
    if (node && *node == copy)
        return true;
    memory_free(copy);
    return false;
}

static const struct descriptors *descriptors_if_fenced(struct process_table *t,
                                                       const struct scanned_process *p)
{
    const pid_t thread = p && p->is_fenced ? process_table_live_thread(t, p->id) : 0;
    return process_table_descriptors(t, thread, DESCRIPTORS_ALL);
}

/* An inherited descriptor is counted at the parent, which takes one comparison. */
static void mark_distinct(struct scan_reader *r, struct process_table *t)
{
    const struct process_scan scan = process_scan_view(&r->found, t);
    struct scanned_file *files = array_items(struct scanned_file, &r->found.files);
    void *tree = nullptr;
    array_for_each (const struct scanned_process, p, &r->found.processes) {
        const struct descriptors *own = descriptors_if_fenced(t, p);
        const struct descriptors *parent = descriptors_if_fenced(t, process_scan_parent(&scan, p));
        size_t next = p->first_file;
        for (int k = 0, at; k < own->count; k++)
            if (r->wanted.wants(r->wanted.ctx, own->items[k].file))
                files[next++].is_distinct =
                    process_table_shares(own, k, parent, &at) != ANSWER_YES &&
                    add_item(&tree, (struct item){own, k});
    }
    tdestroy(tree, memory_free);
}

bool process_scan_read_descriptors(struct scan_reader *r, struct holder_search *s)
{
    const bool is_listed = process_source_list(read_process, &(struct first_pass){r, s});
    fence_descendants(r, s, SEARCH_AT_LOSS);
    mark_distinct(r, s->table);
    return is_listed;
}

void process_scan_await_exits(struct scan_reader *r)
{
    for (unsigned polls = 0, idle = 0; polls < MOST_EXIT_POLLS && idle < MOST_IDLE_POLLS; polls++) {
        bool any_exits = false, any_runs = false;
        array_for_each (struct scanned_process, p, &r->found.processes) {
            r->reading = p->id;
            p->is_exiting = p->is_exiting && !process_source_fact(p->id, FACT_HAS_EXITED) &&
                            !process_source_fact(p->id, FACT_IS_ZOMBIE);
            any_exits |= p->is_exiting;
            any_runs = any_runs || (p->is_exiting && process_source_fact(p->id, FACT_RUNS));
        }
        r->reading = 0;
        if (!any_exits)
            return;
        idle += !any_runs;
        clock_sleep_us(EXIT_POLL_US);
    }
}

static void add_mappings(struct scan_reader *r, struct holder_search *s, struct scanned_process *p)
{
    const struct maps *maps =
        process_table_maps(s->table, process_table_live_thread(s->table, p->id));
    p->shows_mappings = !p->is_hidden && maps->is_known;
    for (int i = 0; i < maps->count; i++)
        if (r->wanted.wants(r->wanted.ctx, maps->items[i].file))
            add_file(r, p,
                     (struct scanned_file){.ino = maps->items[i].file.ino, .access = SCAN_MAPPED});
    if (maps->count && !p->lost_ino)
        p->lost_ino = lineage_find_self(s, p->id, SEARCH_ALL).ino;
}

static bool has_left(const struct scanned_process *p, const void *ctx)
{
    (void)ctx;
    return p->may_have_left && !p->lost_ino;
}

/* Only an opener counts without a descriptor. A process below another holder stays as it is. */
static void acquit_openers(struct scan_reader *r, struct holder_search *s)
{
    const struct process_scan scan = process_scan_view(&r->found, s->table);
    array_for_each (struct scanned_process, p, &r->found.processes)
        if (p->may_have_left && p->shows_mappings &&
            lineage_find_self(s, p->id, SEARCH_ALL).answer == ANSWER_NO &&
            process_table_lives(s->table, process_table_live_thread(s->table, p->id)))
            p->lost_ino = 0;
    array_for_each (struct scanned_process, p, &r->found.processes)
        if (!p->lost_ino && !process_scan_has_ancestor(&scan, p, has_lost_lock, NULL) &&
            (has_left(p, NULL) || process_scan_has_ancestor(&scan, p, has_left, NULL)))
            p->is_fenced = false;
}

void process_scan_read_mappings(struct scan_reader *r, struct holder_search *s,
                                const struct scan_arrays *first, bool of_all)
{
    array_for_each (const struct scanned_process, was, &first->processes) {
        struct scanned_process *p = add_process(r, *was);
        for (size_t k = was->first_file; k < was->first_file + was->file_count; k++)
            add_file(r, p, array_items(struct scanned_file, &first->files)[k]);
        r->reading = p->id;
        if (of_all || p->is_suspect)
            add_mappings(r, s, p);
    }
    r->reading = 0;
    acquit_openers(r, s);
    if (of_all)
        fence_descendants(r, s, SEARCH_ALL);
}
