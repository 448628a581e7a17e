/* SPDX-License-Identifier: MIT */
#include "fuse/fence/scan_passes.h"

#include <stdlib.h>

#include "base/array_items.h"
#include "base/memory.h"
#include "fuse/fence/fence_inquiry.h"
#include "fuse/fence/layer.h"
#include "fuse/file/handle.h"

enum { MOST_FIRST_PASSES = 5, MOST_SKIPPED = 4 };

/* The processes at which passes were abandoned; 0 stands for any other place. */
struct skipped {
    unsigned count;
    pid_t processes[MOST_SKIPPED];
};

/* What a pass takes over from the one before. */
struct settings {
    void (*done)(struct mount *m, const struct process_scan *scan);
    unsigned number; /* of first passes so far */
    bool is_full;
    bool reads_all_mappings;
    struct skipped skipped;
};

struct pass {
    struct fence_inquiry inquiry;
    struct settings settings;
    uint64_t handles;         /* hash_lost_files() at its start */
    struct scan_arrays first; /* the first pass's result, which the second one only reads */
    dev_t device;
    struct array wanted; /* inode numbers, sorted */
    struct scan_reader reader;
    bool is_listed;
    bool awaits_exits;
};

/* ---- The inquiries ---- */

static int compare_numbers(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

static bool is_wanted(const void *ctx, struct file_id file)
{
    const struct pass *pass = ctx;
    return file_id_may_be_on(file, pass->device) && pass->wanted.bytes &&
           bsearch(&file.ino, pass->wanted.data, pass->wanted.bytes / sizeof(uint64_t),
                   sizeof(uint64_t), compare_numbers);
}

static void skip_obstacles(const struct pass *pass, struct process_table *t)
{
    for (unsigned i = 0; i < pass->settings.skipped.count; i++)
        process_table_skip(t, pass->settings.skipped.processes[i]);
}

static void ask_first(struct fence_inquiry *q, struct holder_search *search)
{
    struct pass *pass = (struct pass *)q;
    skip_obstacles(pass, search->table);
    pass->is_listed = process_scan_read_descriptors(&pass->reader, search);
    if (pass->awaits_exits)
        process_scan_await_exits(&pass->reader);
}

static void ask_second(struct fence_inquiry *q, struct holder_search *search)
{
    struct pass *pass = (struct pass *)q;
    skip_obstacles(pass, search->table);
    process_scan_read_mappings(&pass->reader, search, &pass->first,
                               pass->settings.reads_all_mappings);
}

static struct scan_arrays copy_arrays(const struct scan_arrays *from)
{
    struct scan_arrays copy = {0};
    array_append(&copy.processes, from->processes.data, from->processes.bytes);
    array_append(&copy.files, from->files.data, from->files.bytes);
    return copy;
}

static void free_arrays(struct scan_arrays *arrays)
{
    array_free(&arrays->processes);
    array_free(&arrays->files);
}

static void destroy(struct fence_inquiry *q)
{
    struct pass *pass = (struct pass *)q;
    free_arrays(&pass->first);
    free_arrays(&pass->reader.found);
    array_free(&pass->wanted);
}

/* ---- The loop ---- */

static uint64_t hash_lost_files(const struct mount *m)
{
    uint64_t hash = 0;
    list_for_each_entry (const struct handle, lost, &m->fencing->lost, fence.of_lost)
        list_for_each_entry (const struct handle, h, &lost->inode->handles, of_inode)
            if (h->opened && !h->released)
                hash = (hash + 3 * h->id.key + h->flushed + h->fence.may_be_spare) *
                       0x9e3779b97f4a7c15u;
    return hash;
}

static void on_first(struct fence_inquiry *q, bool known);
static void on_second(struct fence_inquiry *q, bool known);

/* A second pass has the result of a `first`, which it copies. */
static void start_pass(struct mount *m, struct settings settings, const struct scan_arrays *first)
{
    struct pass *pass = memory_alloc(sizeof(*pass));
    const struct file_filter wanted = {is_wanted, pass};
    *pass = (struct pass){.inquiry = {.ask = first ? ask_second : ask_first,
                                      .answered = first ? on_second : on_first,
                                      .destroy = destroy,
                                      .mount = m,
                                      .other_files = wanted},
                          .settings = settings,
                          .handles = hash_lost_files(m),
                          .device = m->device,
                          .awaits_exits = m->fencing->fence.expects_loss,
                          .reader.wanted = wanted};
    if (first)
        pass->first = copy_arrays(first);
    list_for_each_entry (const struct handle, h, &m->files->handles, of_mount)
        if (settings.is_full || lock_is_held_or_lost(&h->lock) || h->fence.lost ||
            deferred_is_pending(&h->rewrite) || handle_may_be_mapped(h))
            array_append(&pass->wanted, (uint64_t[]){h->nodeid, handle_st_ino(h)},
                         2 * sizeof(uint64_t));
    if (pass->wanted.bytes)
        qsort(pass->wanted.data, array_count(uint64_t, &pass->wanted), sizeof(uint64_t),
              compare_numbers);
    fence_inquiry_start(&pass->inquiry, NULL, INQUIRY_FOR_SCANS);
}

static bool is_in_closed_session(const struct scanned_process *p, const void *mount)
{
    return resend_rules_has_session(mount, p->session);
}

/* `scan` is the view of `arrays`, here and below. */
static void mark_suspects(struct mount *m, const struct process_scan *scan,
                          struct scan_arrays *arrays)
{
    array_for_each (struct scanned_process, p, &arrays->processes) {
        p->was_fenced |= p->is_fenced;
        p->is_suspect = p->was_fenced || is_in_closed_session(p, m) ||
                        process_scan_has_ancestor(scan, p, is_in_closed_session, m);
    }
}

static bool is_with_opener(const struct process_scan *scan, const struct handle *lost)
{
    const struct scanned_process *opener = process_scan_find(scan, handle_opener(lost));
    return opener && process_scan_has_file(scan, opener, lost, true);
}

/*
 * close(2) removes the descriptor first. Its FLUSH waits for the file's dirty pages. An opener
 * counts without its descriptor.
 */
static bool may_be_closing(const struct process_scan *scan, const struct handle *lost)
{
    return !process_scan_accounts_for(scan, lost) ||
           (lost->inode->paged && !is_with_opener(scan, lost));
}

/*
 * An exit closes one descriptor after another, and may wait behind a child's write before it
 * reaches the lock's. So a holder that is not seen may be any process whose exit is stuck.
 */
static void note_closes(const struct mount *m, const struct process_scan *scan)
{
    const struct handle *closing = NULL;
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost) {
        if (!is_with_opener(scan, h))
            resend_rules_confirm_flushes(h);
        if (!h->opener || !may_be_closing(scan, h))
            continue;
        resend_rules_note_close(h, 0);
        closing = h;
    }
    for (size_t i = 0; closing && i < scan->count; i++)
        if (scan->processes[i].is_exiting)
            resend_rules_note_close(closing, scan->processes[i].id);
}

/* Of a shared lock's several handles, process_scan_accounts_for() can tell none. */
static bool is_shown_below(const struct process_scan *scan, const struct handle *lost,
                           pid_t ancestor)
{
    for (size_t i = 0; i < scan->count; i++) {
        const struct scanned_process *p = &scan->processes[i];
        if (p->lost_ino && process_scan_has_file(scan, p, lost, true) &&
            process_scan_descends(scan, p, ancestor))
            return true;
    }
    return false;
}

/* Whether it has closed all the lost handles that it has opened, and holders show them. */
static bool has_left_all(const struct mount *m, const struct process_scan *scan,
                         const struct scanned_process *p)
{
    bool any = false;
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost) {
        if (process_scan_has_file(scan, p, h, true))
            return false;
        if (process_scan_find(scan, handle_opener(h)) != p)
            continue;
        if (!h->flushed || !(process_scan_accounts_for(scan, h) || is_shown_below(scan, h, p->id)))
            return false;
        any = true;
    }
    return any;
}

/* Marks the first pass's result. Whether a second one has to follow. */
static bool plan_second(struct mount *m, const struct process_scan *scan,
                        struct scan_arrays *arrays, struct settings *settings)
{
    bool has_pages = false, has_former_holders = false;
    note_closes(m, scan);
    list_for_each_entry (const struct handle, h, &m->fencing->lost, fence.of_lost)
        settings->reads_all_mappings |=
            h->opener && handle_reads(h) && !process_scan_accounts_for(scan, h);
    mark_suspects(m, scan, arrays);
    list_for_each_entry (const struct handle, h, &m->files->handles, of_mount)
        has_pages |= handle_may_be_mapped(h);
    settings->reads_all_mappings |=
        settings->is_full || (has_pages && resend_rules_has_any_session(m));
    array_for_each (struct scanned_process, p, &arrays->processes) {
        p->may_have_left =
            p->lost_ino && !p->is_hidden && !p->is_zombie && has_left_all(m, scan, p);
        has_former_holders |= p->may_have_left;
    }
    return has_pages || settings->reads_all_mappings || has_former_holders;
}

/* Adds the place at which the pass was abandoned. False: to repeat it would not help. */
static bool skip_obstacle(const struct pass *pass, struct skipped *skipped)
{
    const pid_t process = pass->reader.reading;
    for (unsigned i = 0; i < skipped->count; i++)
        if (skipped->processes[i] == process)
            return false;
    if (skipped->count == MOST_SKIPPED)
        return false;
    skipped->processes[skipped->count++] = process;
    return true;
}

/* An abandoned pass still reads `first`, so the loop marks a copy. */
static void on_second(struct fence_inquiry *q, bool known)
{
    const struct pass *pass = (struct pass *)q;
    struct settings settings = pass->settings;
    if (!known && pass->reader.reading && skip_obstacle(pass, &settings.skipped)) {
        start_pass(q->mount, settings, &pass->first);
        return;
    }
    struct scan_arrays arrays = copy_arrays(known ? &pass->reader.found : &pass->first);
    struct process_scan scan = process_scan_view(&arrays, process_table_new(NO_FILES));
    mark_suspects(q->mount, &scan, &arrays);
    scan.shows_all_mappings = known && settings.reads_all_mappings && settings.skipped.count == 0;
    settings.done(q->mount, &scan);
    process_table_free(scan.threads);
    free_arrays(&arrays);
}

static void on_first(struct fence_inquiry *q, bool known)
{
    struct pass *pass = (struct pass *)q;
    struct mount *m = q->mount;
    struct settings settings = pass->settings;
    if (known ? ++settings.number < MOST_FIRST_PASSES && pass->handles != hash_lost_files(m)
              : skip_obstacle(pass, &settings.skipped)) {
        if (m->fencing->fence.expects_loss) /* an OPEN from before the loss is not announced */
            fence_forget_searches(m);
        start_pass(m, settings, NULL);
        return;
    }
    struct process_scan scan = {.threads = process_table_new(NO_FILES)};
    if (known && pass->is_listed)
        scan = process_scan_view(&pass->reader.found, scan.threads);
    if (scan.is_known && plan_second(m, &scan, &pass->reader.found, &settings))
        start_pass(m, settings, &pass->reader.found);
    else
        settings.done(m, &scan);
    process_table_free(scan.threads);
}

void scan_passes_start(struct mount *m,
                       void (*done)(struct mount *m, const struct process_scan *scan))
{
    start_pass(m, (struct settings){.done = done}, NULL);
}

void scan_passes_start_full(struct mount *m,
                            void (*done)(struct mount *m, const struct process_scan *scan))
{
    start_pass(m, (struct settings){.done = done, .is_full = true}, NULL);
}
