/* SPDX-License-Identifier: MIT */
#include "fuse/lock/lost_descriptors.h"

#include <linux/kcmp.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/file/handle.h"
#include "fuse/request/caller.h"
#include "fuse/request/process.h"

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
    for (const struct handle *h = m->handles; h; h = h->next)
        handles++;
    struct lost_descriptors *lost = memory_zalloc(sizeof(*lost));
    lost->device = m->device;
    lost->files = memory_alloc(handles * sizeof(*lost->files));
    for (const struct handle *h = m->handles; h; h = h->next) {
        if (h != LIST_FIRST(&h->inode->handles) || !fence_file_is_lost(h))
            continue;
        for (const struct handle *same = h; same; same = LIST_NEXT(same, of_inode))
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

static bool may_be(const struct open_descriptor *d, const struct open_file *file)
{
    return (d->ino == file->nodeid || d->ino == file->ino) && !(d->flags & O_PATH) &&
           (d->flags & O_ACCMODE) == file->access;
}

static pid_t process_of(pid_t thread)
{
    return thread > 0 ? (pid_t)process_status(thread, "Tgid:", 10) : 0;
}

bool lost_descriptors_opened_by(const struct lost_descriptors *lost, pid_t thread)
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

/* Other nodes' mounts on this machine have the same inode numbers. This sends no FUSE request. */
static bool is_elsewhere(pid_t thread, int number, dev_t device)
{
    char path[64];
    struct statx st;
    snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)thread, number);
    return device && statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, 0, &st) == 0 &&
           makedev(st.stx_dev_major, st.stx_dev_minor) != device;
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
        if (looks_lost(lost, &s.items[i]) && !is_elsewhere(thread, s.items[i].number, lost->device))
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
            syscall(SYS_kcmp, of->thread, in->thread, KCMP_FILE, of->items[k].number,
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
        pid_t parent_id = (pid_t)process_status(child.thread, "PPid:", 10);
        struct suspects parent = find_suspects(lost, parent_id);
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

/* ---- Ancestors ---- */

/* The caller's process and its ancestors, as far as they have been examined. */
struct lineage {
    int count;
    pid_t processes[256];
};

static bool is_locked_again(const struct lost_descriptors *lost, const struct lineage *below,
                            const struct open_descriptor *d)
{
    for (const struct open_file *file = lost->files; file < lost->files + lost->count; file++) {
        bool counts = file->locked && (d->ino == file->nodeid || d->ino == file->ino);
        pid_t opener = counts && below->count ? process_of(file->opener) : 0;
        for (int i = 0; opener && i < below->count; i++)
            if (below->processes[i] == opener)
                return true;
    }
    return false;
}

static enum lost_verdict examine(const struct lost_descriptors *lost, pid_t thread,
                                 const struct lineage *below)
{
    struct suspects own = find_suspects(lost, thread);
    if (own.count < 0)
        return lost_descriptors_opened_by(lost, thread) ? LOST_YES : LOST_UNKNOWN;
    int k = 0;
    while (k < own.count &&
           (is_locked_again(lost, below, &own.items[k]) || is_sound(lost, &own, k)))
        k++;
    memory_free(own.items);
    return k < own.count ? LOST_YES : LOST_NO;
}

enum lost_verdict lost_descriptors_in(const struct lost_descriptors *lost, pid_t thread,
                                      bool ancestors)
{
    struct lineage below = {0};
    const int most = sizeof(below.processes) / sizeof(below.processes[0]);
    enum lost_verdict verdict = examine(lost, thread, &below);
    pid_t process = ancestors ? process_of(thread) : 0;
    while (verdict != LOST_YES && process && below.count < most) {
        below.processes[below.count++] = process;
        process = (pid_t)process_status(process, "PPid:", 10);
        if (process && examine(lost, process, &below) == LOST_YES)
            verdict = LOST_YES;
    }
    return verdict;
}
