/* SPDX-License-Identifier: MIT */
#include "fuse/fence/process_scan.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/maps.h"
#include "fuse/caller/process.h"
#include "fuse/fence/lost_descriptors.h"
#include "fuse/file/handle.h"

enum { MOST_FIRST_PASSES = 5, MOST_SKIPPED = 4 };

/* The processes at which passes were abandoned; 0 stands for any other place. */
struct skipped {
    unsigned count;
    pid_t processes[MOST_SKIPPED];
};

struct tables {
    struct array processes;
    struct array files;
};

struct pass {
    struct inquiry inquiry;
    struct mount *mount;
    void (*done)(struct mount *m, const struct process_scan *scan);
    unsigned number;    /* of first passes so far */
    uint64_t handles;   /* hash_lost_files() at its start */
    struct tables from; /* the first pass's result, which the second one only reads */
    bool reads_all_mappings;
    bool is_full;
    struct skipped skipped;

    _Atomic(pid_t) reading; /* that process; or 0 */
    dev_t device;
    struct array wanted; /* inode numbers, sorted */
    struct lost_descriptors *lost;
    struct tables found;
    bool is_listed;
};

static struct process_scan view_of(const struct tables *tables)
{
    return (struct process_scan){.is_known = true,
                                 .processes = (const void *)tables->processes.data,
                                 .count = tables->processes.bytes / sizeof(struct scanned_process),
                                 .files = (const void *)tables->files.data};
}

static struct scanned_process *process_at(struct tables *tables, size_t i)
{
    return (struct scanned_process *)(void *)tables->processes.data + i;
}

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
    return find_process(scan, process_id(thread));
}

const struct scanned_process *process_scan_parent(const struct process_scan *scan,
                                                  const struct scanned_process *p)
{
    return find_process(scan, p->parent);
}

static bool has_ancestor(const struct process_scan *scan, const struct scanned_process *p,
                         bool (*matches)(const struct scanned_process *p, const void *ctx),
                         const void *ctx)
{
    for (int i = 0; i < PROCESS_MAX_GENERATIONS && (p = process_scan_parent(scan, p)); i++)
        if (matches(p, ctx))
            return true;
    return false;
}

static bool has_id(const struct scanned_process *p, const void *id)
{
    return p->id == *(const pid_t *)id;
}

bool process_scan_descends(const struct process_scan *scan, const struct scanned_process *p,
                           pid_t ancestor)
{
    return has_ancestor(scan, p, has_id, &ancestor);
}

/* /proc shows either number of an alias (file/inode.h). */
static uint64_t other_number(const struct handle *handle)
{
    return nodeid_tree(handle->nodeid) | handle_ino(handle);
}

bool process_scan_has_file(const struct process_scan *scan, const struct scanned_process *p,
                           const struct handle *handle, bool or_mapped)
{
    for (size_t i = p->first_file; i < p->first_file + p->file_count; i++) {
        const struct scanned_file *file = &scan->files[i];
        if ((file->ino == handle->nodeid || file->ino == other_number(handle)) &&
            (file->access == SCAN_MAPPED ? or_mapped && handle_reads(handle)
                                         : file->access == (handle->flags & O_ACCMODE)))
            return true;
    }
    return false;
}

static bool has_lookalike(const struct handle *lost)
{
    list_for_each_entry (const struct handle, h, &lost->inode->handles, of_inode)
        if (h != lost && h->lost && other_number(h) == other_number(lost))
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

static struct scanned_process *add_process(struct tables *tables, struct scanned_process p)
{
    p.first_file = tables->files.bytes / sizeof(struct scanned_file);
    p.file_count = 0;
    return memcpy(array_extend(&tables->processes, sizeof(p)), &p, sizeof(p));
}

static void add_file(struct tables *tables, struct scanned_process *p, struct scanned_file file)
{
    array_append(&tables->files, &file, sizeof(file));
    p->file_count++;
}

static bool is_skipped(const struct skipped *skipped, pid_t process)
{
    for (unsigned i = 0; i < skipped->count; i++)
        if (skipped->processes[i] == process)
            return true;
    return false;
}

static void read_descriptors(struct pass *pass, struct scanned_process *p)
{
    const pid_t thread = process_live_thread(p->id);
    struct descriptors all =
        descriptors_find(thread, DESCRIPTORS_ALL, (struct file_filter){is_wanted, pass});
    p->is_hidden = all.extent == DESCRIPTORS_HIDDEN;
    p->shows_mappings = p->is_zombie = process_is_zombie(thread);
    for (int i = 0; i < all.count; i++)
        add_file(&pass->found, p,
                 (struct scanned_file){all.items[i].file.ino, all.items[i].flags & O_ACCMODE});
    descriptors_free(&all);
}

static bool read_process(void *ctx, pid_t id)
{
    struct pass *pass = ctx;
    pass->reading = id;
    struct scanned_process *p = add_process(
        &pass->found,
        (struct scanned_process){.id = id, .parent = process_parent(id), .session = getsid(id)});
    if (is_skipped(&pass->skipped, id))
        p->is_hidden = true;
    else
        read_descriptors(pass, p);
    if (p->file_count || lost_descriptors_opened_by(pass->lost, id))
        p->lost_ino = lost_descriptors_at_loss(pass->lost, id, false).ino;
    pass->reading = 0;
    return false;
}

static bool is_holder(const struct scanned_process *p, const void *ctx)
{
    (void)ctx;
    return p->lost_ino != 0;
}

/* One that has taken the lock again is free, so the ancestors alone do not tell. */
static void find_descendants(struct pass *pass, bool with_mappings)
{
    const struct process_scan scan = view_of(&pass->found);
    for (size_t i = 0; i < scan.count; i++) {
        struct scanned_process *p = process_at(&pass->found, i);
        p->is_fenced |= p->lost_ino != 0;
        if (!p->is_fenced && has_ancestor(&scan, p, is_holder, NULL))
            p->is_fenced = (with_mappings ? lost_descriptors_in
                                          : lost_descriptors_at_loss)(pass->lost, p->id, true)
                               .process;
    }
}

/* /proc lists processes by their ids. */
static void ask_first(struct inquiry *inquiry)
{
    struct pass *pass = (struct pass *)inquiry;
    pass->is_listed = process_ids_match_proc() && process_find(read_process, pass) == 0;
    find_descendants(pass, false);
}

static void read_mappings(struct pass *pass, struct scanned_process *p)
{
    const pid_t thread = process_live_thread(p->id);
    struct maps maps = maps_find(thread, (struct file_filter){is_wanted, pass});
    p->shows_mappings = !p->is_hidden && (process_phase(thread) == PROCESS_LIVES ||
                                          process_has_exited(thread) || process_is_zombie(thread));
    for (int i = 0; i < maps.count; i++)
        add_file(&pass->found, p, (struct scanned_file){maps.items[i].file.ino, SCAN_MAPPED});
    if (maps.count && !p->lost_ino)
        p->lost_ino = lost_descriptors_in(pass->lost, p->id, false).ino;
    maps_free(&maps);
}

/* Only an opener is a holder without a descriptor. Whether any has turned out to be none. */
static bool acquit_openers(struct pass *pass)
{
    bool any = false;
    const size_t count = view_of(&pass->found).count;
    for (size_t i = 0; i < count; i++) {
        struct scanned_process *p = process_at(&pass->found, i);
        if (p->may_have_left && p->shows_mappings &&
            !lost_descriptors_in(pass->lost, p->id, false).process &&
            process_phase(process_live_thread(p->id)) == PROCESS_LIVES) {
            p->lost_ino = 0;
            any = true;
        }
    }
    return any;
}

static bool has_left(const struct scanned_process *p, const void *ctx)
{
    (void)ctx;
    return p->may_have_left && !p->lost_ino;
}

/* A process below another holder stays as it is. */
static void acquit_descendants(struct pass *pass)
{
    const struct process_scan scan = view_of(&pass->found);
    for (size_t i = 0; i < scan.count; i++) {
        struct scanned_process *p = process_at(&pass->found, i);
        if (!p->lost_ino && !has_ancestor(&scan, p, is_holder, NULL) &&
            (has_left(p, NULL) || has_ancestor(&scan, p, has_left, NULL)))
            p->is_fenced = false;
    }
}

static void ask_second(struct inquiry *inquiry)
{
    struct pass *pass = (struct pass *)inquiry;
    const struct process_scan first = view_of(&pass->from);
    for (size_t i = 0; i < first.count; i++) {
        const struct scanned_process *was = &first.processes[i];
        struct scanned_process *p = add_process(&pass->found, *was);
        for (size_t k = 0; k < was->file_count; k++)
            add_file(&pass->found, p, first.files[was->first_file + k]);
        pass->reading = p->id;
        if ((pass->reads_all_mappings || p->is_suspect) && !is_skipped(&pass->skipped, p->id))
            read_mappings(pass, p);
    }
    pass->reading = 0;
    if (acquit_openers(pass))
        acquit_descendants(pass);
    if (pass->reads_all_mappings)
        find_descendants(pass, true);
}

static void free_tables(struct tables *tables)
{
    array_free(&tables->processes);
    array_free(&tables->files);
}

static void destroy(struct inquiry *inquiry)
{
    struct pass *pass = (struct pass *)inquiry;
    free_tables(&pass->from);
    free_tables(&pass->found);
    array_free(&pass->wanted);
    lost_descriptors_free(pass->lost);
}

/* ---- The loop ---- */

static uint64_t hash_lost_files(const struct mount *m)
{
    uint64_t hash = 0;
    list_for_each_entry (const struct handle, lost, &m->files.lost, of_lost)
        list_for_each_entry (const struct handle, h, &lost->inode->handles, of_inode)
            if (h->opened && !h->released)
                hash = (hash + 2 * h->id.key + h->flushed) * 0x9e3779b97f4a7c15u;
    return hash;
}

static void start_pass(struct pass settings)
{
    struct mount *m = settings.mount;
    struct pass *pass = memcpy(memory_alloc(sizeof(*pass)), &settings, sizeof(*pass));
    pass->inquiry.destroy = destroy;
    pass->device = m->device;
    pass->handles = hash_lost_files(m);
    pass->lost = lost_descriptors_collect(m, NULL);
    list_for_each_entry (const struct handle, h, &m->files.handles, of_mount)
        if (pass->is_full || h->is_locked || h->lost || h->deferred || handle_may_be_mapped(h))
            array_append(&pass->wanted, (uint64_t[]){h->nodeid, other_number(h)},
                         2 * sizeof(uint64_t));
    if (pass->wanted.bytes)
        qsort(pass->wanted.data, pass->wanted.bytes / sizeof(uint64_t), sizeof(uint64_t),
              compare_numbers);
    m->running++;
    inquiry_start(&pass->inquiry, m->inbox, INQUIRY_FOR_SCANS);
}

static bool is_in_closed_session(const struct scanned_process *p, const void *mount)
{
    return resend_rules_has_session(mount, p->session);
}

static void mark_suspects(struct mount *m, struct tables *tables)
{
    const struct process_scan scan = view_of(tables);
    for (size_t i = 0; i < scan.count; i++) {
        struct scanned_process *p = process_at(tables, i);
        p->was_fenced |= p->is_fenced;
        p->is_suspect = p->was_fenced || is_in_closed_session(p, m) ||
                        has_ancestor(&scan, p, is_in_closed_session, m);
    }
}

/*
 * close(2) removes the descriptor first. Its FLUSH waits for the file's dirty pages. An opener
 * counts without its descriptor.
 */
static bool may_be_closing(const struct process_scan *scan, const struct handle *lost)
{
    const struct scanned_process *opener = process_scan_find(scan, handle_opener(lost));
    return !process_scan_accounts_for(scan, lost) ||
           (lost->inode->paged && !(opener && process_scan_has_file(scan, opener, lost, true)));
}

static void find_suspects(struct mount *m, struct tables *tables)
{
    const struct process_scan scan = view_of(tables);
    list_for_each_entry (struct handle, h, &m->files.lost, of_lost)
        if (may_be_closing(&scan, h))
            resend_rules_note_close(h, 0);
    mark_suspects(m, tables);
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
    list_for_each_entry (const struct handle, h, &m->files.lost, of_lost) {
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

/* Whether there are any. */
static bool mark_former_holders(const struct mount *m, struct tables *tables)
{
    const struct process_scan scan = view_of(tables);
    bool any = false;
    for (size_t i = 0; i < scan.count; i++) {
        struct scanned_process *p = process_at(tables, i);
        p->may_have_left =
            p->lost_ino && !p->is_hidden && !p->is_zombie && has_left_all(m, &scan, p);
        any |= p->may_have_left;
    }
    return any;
}

/* Adds the place at which the pass was abandoned. False: to repeat it would not help. */
static bool skip_obstacle(const struct pass *pass, struct skipped *skipped)
{
    const pid_t process = pass->reading;
    if (skipped->count == MOST_SKIPPED || is_skipped(skipped, process))
        return false;
    skipped->processes[skipped->count++] = process;
    return true;
}

static void on_second(struct inquiry *inquiry, bool known);

/* The abandoned one still reads its `from`. */
static void repeat_second(const struct pass *abandoned, struct skipped skipped)
{
    const struct tables *from = &abandoned->from;
    struct pass second = {.inquiry = {.ask = ask_second, .answered = on_second},
                          .mount = abandoned->mount,
                          .done = abandoned->done,
                          .reads_all_mappings = abandoned->reads_all_mappings,
                          .is_full = abandoned->is_full,
                          .skipped = skipped};
    array_append(&second.from.processes, from->processes.data, from->processes.bytes);
    array_append(&second.from.files, from->files.data, from->files.bytes);
    start_pass(second);
}

/* An abandoned second pass still reads `from`, so the loop marks a copy. */
static void finish_second(const struct pass *pass, bool known)
{
    const struct tables *result = known ? &pass->found : &pass->from;
    struct tables copy = {.files = result->files};
    array_append(&copy.processes, result->processes.data, result->processes.bytes);
    mark_suspects(pass->mount, &copy);
    struct process_scan scan = view_of(&copy);
    scan.shows_all_mappings = known && pass->reads_all_mappings && pass->skipped.count == 0;
    pass->done(pass->mount, &scan);
    array_free(&copy.processes);
}

static void on_second(struct inquiry *inquiry, bool known)
{
    const struct pass *pass = (struct pass *)inquiry;
    struct skipped skipped = pass->skipped;
    if (!known && pass->reading && skip_obstacle(pass, &skipped))
        repeat_second(pass, skipped);
    else
        finish_second(pass, known);
    mount_ran(pass->mount);
}

static void start_second(struct pass *first)
{
    struct mount *m = first->mount;
    const struct process_scan scan = view_of(&first->found);
    struct pass second = {.inquiry = {.ask = ask_second, .answered = on_second},
                          .mount = m,
                          .done = first->done,
                          .from = first->found,
                          .reads_all_mappings = first->is_full,
                          .is_full = first->is_full,
                          .skipped = first->skipped};
    bool has_pages = false;
    find_suspects(m, &first->found);
    list_for_each_entry (const struct handle, h, &m->files.handles, of_mount) {
        has_pages |= handle_may_be_mapped(h);
        second.reads_all_mappings |=
            h->lost && h->opener && handle_reads(h) && !process_scan_accounts_for(&scan, h);
    }
    second.reads_all_mappings |= has_pages && resend_rules_has_any_session(m);
    const bool has_former_holders = mark_former_holders(m, &first->found);
    if (!has_pages && !second.reads_all_mappings && !has_former_holders) {
        first->done(m, &scan);
        return;
    }
    first->found = (struct tables){0};
    start_pass(second);
}

static void start_first(struct pass settings);

static void on_first(struct inquiry *inquiry, bool known)
{
    struct pass *pass = (struct pass *)inquiry;
    struct mount *m = pass->mount;
    struct skipped skipped = pass->skipped;
    if (known ? pass->number < MOST_FIRST_PASSES && pass->handles != hash_lost_files(m)
              : skip_obstacle(pass, &skipped)) {
        fence_forget_searches(m);
        start_first((struct pass){.mount = m,
                                  .done = pass->done,
                                  .number = pass->number + known,
                                  .is_full = pass->is_full,
                                  .skipped = skipped});
    } else if (known && pass->is_listed) {
        start_second(pass);
    } else {
        pass->done(m, &(struct process_scan){0});
    }
    mount_ran(m);
}

static void start_first(struct pass settings)
{
    settings.inquiry = (struct inquiry){.ask = ask_first, .answered = on_first};
    start_pass(settings);
}

void process_scan_start(struct mount *m,
                        void (*done)(struct mount *m, const struct process_scan *scan))
{
    start_first((struct pass){.mount = m, .done = done, .number = 1});
}

void process_scan_start_full(struct mount *m,
                             void (*done)(struct mount *m, const struct process_scan *scan))
{
    start_first((struct pass){.mount = m, .done = done, .number = 1, .is_full = true});
}
