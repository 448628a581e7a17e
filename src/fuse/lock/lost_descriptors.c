/* SPDX-License-Identifier: MIT */
#include "fuse/lock/lost_descriptors.h"

#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/caller/process.h"
#include "fuse/file/handle.h"
#include "fuse/lock/survivors.h"

/* ---- What the mount knows ---- */

struct open_file {
    uint64_t nodeid;
    uint64_t ino; /* what /proc shows of an alias (file/inode.h), sooner or later */
    int access;
    pid_t opener;
    bool lost;
    bool locked;
};

struct lost_descriptors {
    dev_t device;
    const struct survivors *survivors; /* or NULL */
    bool any;                          /* of the files is lost */
    size_t count;
    struct open_file *files;
};

static void add_file(struct lost_descriptors *lost, const struct handle *h)
{
    lost->files[lost->count++] = (struct open_file){.nodeid = h->nodeid,
                                                    .ino = nodeid_tree(h->nodeid) | handle_ino(h),
                                                    .access = h->flags & O_ACCMODE,
                                                    .opener = h->opener,
                                                    .lost = h->lost,
                                                    .locked = held_locks_through(h)};
}

struct lost_descriptors *lost_descriptors_collect(const struct mount *m)
{
    size_t handles = 1;
    list_for_each_entry (const struct handle, h, &m->handles, of_mount)
        handles++;
    struct lost_descriptors *lost = memory_zalloc(sizeof(*lost));
    lost->device = m->device;
    lost->survivors = m->fence.has_survivors ? m->fence.survivors : NULL;
    lost->any = m->fence.lost_handles > 0;
    lost->files = memory_alloc(handles * sizeof(*lost->files));
    list_for_each_entry (const struct handle, h, &m->handles, of_mount) {
        if (&h->of_inode != list_first(&h->inode->handles) || !fence_file_is_lost(h))
            continue;
        list_for_each_entry (const struct handle, same, &h->inode->handles, of_inode)
            if (same->opened && !same->released)
                add_file(lost, same);
    }
    return lost;
}

void lost_descriptors_free(struct lost_descriptors *lost)
{
    memory_free(lost->files);
    memory_free(lost);
}

static bool is_of(const struct open_file *file, uint64_t ino)
{
    return ino == file->nodeid || ino == file->ino;
}

static bool may_be(const struct open_descriptor *d, const struct open_file *file)
{
    return is_of(file, d->ino) && !(d->flags & O_PATH) && (d->flags & O_ACCMODE) == file->access;
}

static pid_t process_of(pid_t thread)
{
    return thread > 0 ? (pid_t)process_status(thread, "Tgid:", 10) : 0;
}

static pid_t parent_of(pid_t thread)
{
    return (pid_t)process_status(thread, "PPid:", 10);
}

static bool has_opened_any(const struct lost_descriptors *lost, pid_t thread)
{
    pid_t process = process_of(thread), last = 0;
    for (size_t i = 0; process && i < lost->count; i++) {
        const struct open_file *file = &lost->files[i];
        if (!file->lost || file->opener == last)
            continue;
        last = file->opener;
        if (process_of(last) == process)
            return true;
    }
    return false;
}

/* ---- A process's descriptors that look like lost ones ---- */

struct suspects {
    pid_t thread;
    int count; /* negative: /proc does not tell */
    struct open_descriptor *items;
};

/* Other nodes' mounts on this machine have the same inode numbers. */
static bool is_elsewhere(const struct lost_descriptors *lost, dev_t device)
{
    return lost->device && device && device != lost->device;
}

static bool looks_lost(const struct lost_descriptors *lost, const struct open_descriptor *d)
{
    for (size_t i = 0; i < lost->count; i++)
        if (lost->files[i].lost && may_be(d, &lost->files[i]))
            return true;
    return false;
}

static struct suspects find_suspects(const struct lost_descriptors *lost, pid_t thread)
{
    struct suspects s = {.thread = thread};
    int all = caller_list_descriptors(thread, &s.items);
    s.count = all < 0 ? all : 0;
    for (int i = 0; i < all; i++)
        if (looks_lost(lost, &s.items[i]) &&
            !is_elsewhere(lost, caller_device_of(thread, s.items[i].number)))
            s.items[s.count++] = s.items[i];
    return s;
}

/* ---- Tracing ---- */

static bool are_alike(const struct open_descriptor *a, const struct open_descriptor *b)
{
    return a->ino == b->ino && ((a->flags ^ b->flags) & O_ACCMODE) == 0;
}

/* The index of the first of `in` that is the same open file as descriptor k of `of`; or -1. */
static int find_same(const struct suspects *of, int k, const struct suspects *in)
{
    for (int i = 0; i < in->count; i++)
        if (are_alike(&of->items[k], &in->items[i]) &&
            caller_compare_descriptors(of->thread, of->items[k].number, in->thread,
                                       in->items[i].number) == 0)
            return i;
    return -1;
}

static bool has_opened_enough(const struct lost_descriptors *lost, const struct suspects *root,
                              int k, const struct suspects *parent)
{
    int unexplained = 0;
    for (int i = 0; i < root->count; i++) {
        if (!are_alike(&root->items[i], &root->items[k]))
            continue;
        int first = find_same(root, i, root);
        bool is_duplicate = first >= 0 && first < i;
        unexplained += !is_duplicate && find_same(root, i, parent) < 0;
    }
    pid_t process = process_of(root->thread);
    for (size_t i = 0; process && unexplained > 0 && i < lost->count; i++) {
        const struct open_file *file = &lost->files[i];
        unexplained -=
            !file->lost && may_be(&root->items[k], file) && process_of(file->opener) == process;
    }
    return unexplained <= 0;
}

static bool is_sound(const struct lost_descriptors *lost, const struct suspects *own, int k)
{
    struct suspects child = *own;
    for (;;) {
        struct suspects parent = find_suspects(lost, parent_of(child.thread));
        int inherited = find_same(&child, k, &parent);
        bool sound = inherited < 0 && has_opened_enough(lost, &child, k, &parent);
        if (child.items != own->items)
            memory_free(child.items);
        if (inherited < 0) {
            memory_free(parent.items);
            return sound;
        }
        child = parent;
        k = inherited;
    }
}

/* ---- Mappings ---- */

static bool may_map(const struct open_file *file, const struct file_mapping *mapping)
{
    return is_of(file, mapping->ino) && file->access != O_WRONLY;
}

static bool mapping_looks_lost(const struct lost_descriptors *lost,
                               const struct file_mapping *mapping)
{
    for (size_t i = 0; i < lost->count; i++)
        if (lost->files[i].lost && may_map(&lost->files[i], mapping))
            return !is_elsewhere(lost, mapping->device);
    return false;
}

static bool has_mapping(pid_t process, const struct file_mapping *mapping)
{
    struct file_mapping *all;
    int count = caller_list_mappings(process, &all), i = 0;
    while (i < count && !(all[i].address == mapping->address && all[i].ino == mapping->ino))
        i++;
    memory_free(all);
    return i < count;
}

static bool is_mapping_sound(const struct lost_descriptors *lost, pid_t thread,
                             const struct file_mapping *mapping)
{
    bool sound = false;
    pid_t root = process_of(thread);
    for (pid_t parent; has_mapping(parent = parent_of(root), mapping);)
        root = parent;
    for (const struct open_file *file = lost->files; file < lost->files + lost->count; file++) {
        if (!may_map(file, mapping) || process_of(file->opener) != root)
            continue;
        if (file->lost)
            return false;
        sound = true;
    }
    return sound;
}

/* ---- Ancestors ---- */

/* The caller's process and its ancestors, as far as they have been examined. */
struct lineage {
    const struct lost_descriptors *lost;
    int count;
    pid_t processes[256];
};

static bool is_locked_again(const void *lineage, uint64_t ino)
{
    const struct lineage *below = lineage;
    const struct lost_descriptors *lost = below->lost;
    for (const struct open_file *file = lost->files; file < lost->files + lost->count; file++) {
        bool counts = file->locked && is_of(file, ino);
        pid_t opener = counts && below->count ? process_of(file->opener) : 0;
        for (int i = 0; opener && i < below->count; i++)
            if (below->processes[i] == opener)
                return true;
    }
    return false;
}

static enum lost_verdict examine_descriptors(const struct lineage *below, pid_t thread)
{
    const struct lost_descriptors *lost = below->lost;
    struct suspects own = find_suspects(lost, thread);
    if (own.count < 0)
        return has_opened_any(lost, thread) ? LOST_YES : LOST_UNKNOWN;
    int k = 0;
    while (k < own.count && (is_locked_again(below, own.items[k].ino) || is_sound(lost, &own, k)))
        k++;
    memory_free(own.items);
    return k < own.count ? LOST_YES : LOST_NO;
}

static bool has_lost_mapping(const struct lineage *below, pid_t thread)
{
    struct file_mapping *all;
    int count = caller_list_mappings(thread, &all), i = 0;
    while (i < count &&
           (!mapping_looks_lost(below->lost, &all[i]) || is_locked_again(below, all[i].ino) ||
            is_mapping_sound(below->lost, thread, &all[i])))
        i++;
    memory_free(all);
    return i < count;
}

static enum lost_verdict examine_now(const struct lineage *below, pid_t thread)
{
    const struct lost_descriptors *lost = below->lost;
    if (lost->survivors && survivors_include(lost->survivors, thread, is_locked_again, below))
        return LOST_YES;
    if (!lost->any)
        return LOST_NO;
    return has_lost_mapping(below, thread) ? LOST_YES : examine_descriptors(below, thread);
}

static enum lost_verdict examine_at_loss(const struct lineage *below, pid_t thread)
{
    return has_opened_any(below->lost, thread) ? LOST_YES : examine_descriptors(below, thread);
}

static enum lost_verdict
examine_lineage(const struct lost_descriptors *lost, pid_t thread, bool ancestors,
                enum lost_verdict (*examine)(const struct lineage *below, pid_t thread))
{
    struct lineage below = {.lost = lost};
    const int most = sizeof(below.processes) / sizeof(below.processes[0]);
    enum lost_verdict verdict = examine(&below, thread);
    pid_t process = ancestors ? process_of(thread) : 0;
    while (verdict != LOST_YES && process && below.count < most) {
        below.processes[below.count++] = process;
        process = parent_of(process);
        if (process && examine(&below, process) == LOST_YES)
            verdict = LOST_YES;
    }
    return verdict;
}

bool lost_descriptors_in(const struct lost_descriptors *lost, pid_t thread, bool ancestors)
{
    return examine_lineage(lost, thread, ancestors, examine_now) == LOST_YES;
}

enum lost_verdict lost_descriptors_at_loss(const struct lost_descriptors *lost, pid_t thread)
{
    return examine_lineage(lost, thread, true, examine_at_loss);
}
