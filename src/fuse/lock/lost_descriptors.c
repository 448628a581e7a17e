/* SPDX-License-Identifier: MIT */
#include "fuse/lock/lost_descriptors.h"

#include "base/memory.h"
#include "fuse/caller/maps.h"
#include "fuse/caller/process.h"
#include "fuse/caller/system_call.h"
#include "fuse/file/handle.h"
#include "fuse/lock/findings.h"
#include "fuse/lock/lock_owner.h"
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
    uint64_t loss;               /* 0: no finding is kept */
    struct survivors *survivors; /* or NULL */
    bool any;                    /* of the files is lost */
    size_t count;
    struct open_file *files;
};

static void add_files(struct array *files, const struct inode *inode, bool in_doubt)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (h->opened && !h->released)
            *(struct open_file *)array_extend(files, sizeof(struct open_file)) =
                (struct open_file){.nodeid = h->nodeid,
                                   .ino = nodeid_tree(h->nodeid) | handle_ino(h),
                                   .access = h->flags & O_ACCMODE,
                                   .opener = handle_opener(h),
                                   .lost = h->lost || (in_doubt && h->doubted),
                                   .locked = !in_doubt && lock_owner_through(h)};
}

static const struct handle *first_lost(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (h->lost)
            return h;
    return NULL;
}

struct lost_descriptors *lost_descriptors_collect(struct mount *m)
{
    struct array files = {0};
    struct lost_descriptors *lost = memory_zalloc(sizeof(*lost));
    lost->device = m->device;
    lost->loss = m->locks.fence.loss;
    lost->survivors =
        m->locks.fence.has_survivors ? survivors_copy(m->locks.fence.survivors) : NULL;
    lost->any = !list_is_empty(&m->files.lost);
    list_for_each_entry (const struct handle, h, &m->files.lost, of_lost)
        if (h == first_lost(h->inode))
            add_files(&files, h->inode, false);
    for (size_t i = 0; lost->survivors && i < survivors_count(lost->survivors); i++) {
        const struct inode *inode = inode_find(m, survivors_ino(lost->survivors, i));
        if (inode && !first_lost(inode)) /* a repetition is harmless: none of them is traced */
            add_files(&files, inode, false);
    }
    lost->files = (struct open_file *)(void *)files.data;
    lost->count = files.bytes / sizeof(struct open_file);
    return lost;
}

static bool has_doubted(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (h->doubted || h->lost)
            return true;
    return false;
}

/* The process that took a lock counts as its opener, so it is found without its descriptor too. */
static void add_lockers(struct array *files, const struct inode *inode)
{
    for (const struct lock_owner *o = inode->locks; o; o = o->next) {
        const struct open_file file = {.nodeid = inode->link.key,
                                       .ino = inode->link.key,
                                       .access = O_ACCMODE,
                                       .opener = o->holders.locker,
                                       .lost = true};
        if (o->replicated)
            array_append(files, &file, sizeof(file));
    }
}

struct lost_descriptors *lost_descriptors_collect_doubted(struct mount *m)
{
    struct array files = {0};
    map_for_each (link, &m->files.inodes) {
        const struct inode *inode = map_entry(link, struct inode, link);
        if (has_doubted(inode))
            add_files(&files, inode, true);
        add_lockers(&files, inode);
    }
    struct lost_descriptors *lost = memory_alloc(sizeof(*lost));
    *lost = (struct lost_descriptors){.device = m->device,
                                      .any = files.bytes > 0,
                                      .count = files.bytes / sizeof(struct open_file),
                                      .files = (struct open_file *)(void *)files.data};
    return lost;
}

void lost_descriptors_free(struct lost_descriptors *lost)
{
    survivors_free(lost->survivors);
    memory_free(lost->files);
    memory_free(lost);
}

static bool is_of(const struct open_file *file, uint64_t ino)
{
    return ino == file->nodeid || ino == file->ino;
}

static bool may_be(const struct descriptor *d, const struct open_file *file)
{
    return is_of(file, d->file.ino) && (d->flags & O_ACCMODE) == file->access;
}

static bool has_lost_handle(const void *ctx, struct file_id id)
{
    const struct lost_descriptors *lost = ctx;
    for (size_t i = 0; i < lost->count; i++)
        if (lost->files[i].lost && is_of(&lost->files[i], id.ino))
            return file_id_may_be_on(id, lost->device);
    return false;
}

/* A lost handle that the process has opened; or with !is_lost, a sound one of such a file. */
static const struct open_file *find_opened(const struct lost_descriptors *lost, pid_t thread,
                                           bool is_lost)
{
    pid_t process = process_id(thread), last = 0;
    for (size_t i = 0; process && i < lost->count; i++) {
        const struct open_file *file = &lost->files[i];
        if (file->lost != is_lost || file->opener == last)
            continue;
        last = file->opener;
        if (process_id(last) == process)
            return file;
    }
    return NULL;
}

/* ---- A process's descriptors that look like lost ones ---- */

static bool looks_lost(const struct lost_descriptors *lost, const struct descriptor *d)
{
    for (size_t i = 0; i < lost->count; i++)
        if (lost->files[i].lost && may_be(d, &lost->files[i]))
            return true;
    return false;
}

static struct descriptors find_suspects(const struct lost_descriptors *lost, pid_t thread)
{
    struct descriptors s =
        descriptors_find(thread, DESCRIPTORS_ALL, (struct file_filter){has_lost_handle, lost});
    const int all = s.count;
    s.count = 0;
    for (int i = 0; i < all; i++)
        if (looks_lost(lost, &s.items[i]))
            s.items[s.count++] = s.items[i];
    return s;
}

/* ---- Tracing ---- */

static bool are_alike(const struct descriptor *a, const struct descriptor *b)
{
    return a->file.ino == b->file.ino && ((a->flags ^ b->flags) & O_ACCMODE) == 0;
}

/* The index of the first of `in` that is the same open file as descriptor k of `of`; or -1. */
static int find_same(const struct descriptors *of, int k, const struct descriptors *in)
{
    for (int i = 0; i < in->count; i++)
        if (are_alike(&of->items[k], &in->items[i]) &&
            descriptors_compare(of, k, in, i) == SAMENESS_SAME)
            return i;
    return -1;
}

static bool has_opened_enough(const struct lost_descriptors *lost, const struct descriptors *root,
                              int k, const struct descriptors *parent)
{
    int unexplained = 0;
    for (int i = 0; i < root->count; i++) {
        if (!are_alike(&root->items[i], &root->items[k]))
            continue;
        int first = find_same(root, i, root);
        bool is_duplicate = first >= 0 && first < i;
        unexplained += !is_duplicate && find_same(root, i, parent) < 0;
    }
    pid_t process = process_id(root->thread);
    for (size_t i = 0; process && unexplained > 0 && i < lost->count; i++) {
        const struct open_file *file = &lost->files[i];
        unexplained -=
            !file->lost && may_be(&root->items[k], file) && process_id(file->opener) == process;
    }
    return unexplained <= 0;
}

static bool is_sound(const struct lost_descriptors *lost, const struct descriptors *own, int k)
{
    struct descriptors child = *own;
    for (;;) {
        struct descriptors parent = find_suspects(lost, process_parent(child.thread));
        int inherited = find_same(&child, k, &parent);
        bool sound = inherited < 0 && has_opened_enough(lost, &child, k, &parent);
        if (child.items != own->items)
            descriptors_free(&child);
        if (inherited < 0) {
            descriptors_free(&parent);
            return sound;
        }
        child = parent;
        k = inherited;
    }
}

/* ---- Mappings ---- */

static bool may_map(const struct open_file *file, const struct mapping *mapping)
{
    return is_of(file, mapping->file.ino) && file->access != O_WRONLY;
}

static bool mapping_looks_lost(const struct lost_descriptors *lost, const struct mapping *mapping)
{
    for (size_t i = 0; i < lost->count; i++)
        if (lost->files[i].lost && may_map(&lost->files[i], mapping))
            return true;
    return false;
}

static bool has_mapping(const struct lost_descriptors *lost, pid_t process,
                        const struct mapping *mapping)
{
    bool found = false;
    struct maps maps = maps_find(process, (struct file_filter){has_lost_handle, lost});
    for (int i = 0; !found && i < maps.count; i++)
        found = maps.items[i].address == mapping->address &&
                maps.items[i].file.ino == mapping->file.ino;
    maps_free(&maps);
    return found;
}

static bool is_mapping_sound(const struct lost_descriptors *lost, pid_t thread,
                             const struct mapping *mapping)
{
    bool sound = false;
    pid_t root = process_id(thread);
    for (pid_t parent; has_mapping(lost, parent = process_parent(root), mapping);)
        root = parent;
    for (size_t i = 0; i < lost->count; i++) {
        const struct open_file *file = &lost->files[i];
        if (!may_map(file, mapping) || process_id(file->opener) != root)
            continue;
        if (file->lost)
            return false;
        sound = true;
    }
    return sound;
}

/* ---- Searching one process ---- */

struct search {
    struct array evidence;
    bool hidden;    /* /proc does not show its descriptors */
    bool has_sound; /* a descriptor that only looks lost */
    bool executes;  /* so devices and kcmp(2) have not told */
};

static size_t count_evidence(const struct search *s)
{
    return s->evidence.bytes / sizeof(struct evidence);
}

static struct evidence evidence_at(const struct search *s, size_t i)
{
    return ((const struct evidence *)(const void *)s->evidence.data)[i];
}

/* One for each file is enough. */
static void add_evidence(struct search *s, uint64_t ino, int number)
{
    for (size_t i = 0; i < count_evidence(s); i++)
        if (evidence_at(s, i).ino == ino)
            return;
    *(struct evidence *)array_extend(&s->evidence, sizeof(struct evidence)) =
        (struct evidence){ino, number};
}

static void search_descriptors(const struct lost_descriptors *lost, pid_t thread, struct search *s)
{
    struct descriptors own = find_suspects(lost, thread);
    s->hidden = own.extent == DESCRIPTORS_HIDDEN;
    s->executes = own.executes;
    for (int k = 0; k < own.count; k++) {
        if (is_sound(lost, &own, k))
            s->has_sound = true;
        else
            add_evidence(s, own.items[k].file.ino, own.items[k].number);
    }
    descriptors_free(&own);
}

static void search_mappings(const struct lost_descriptors *lost, pid_t thread, struct search *s)
{
    struct maps maps = maps_find(thread, (struct file_filter){has_lost_handle, lost});
    for (int i = 0; i < maps.count; i++)
        if (mapping_looks_lost(lost, &maps.items[i]) &&
            !is_mapping_sound(lost, thread, &maps.items[i]))
            add_evidence(s, maps.items[i].file.ino, EVIDENCE_MAPPING);
    maps_free(&maps);
}

static struct search search_process(const struct lost_descriptors *lost, pid_t thread,
                                    bool with_mappings)
{
    struct search s = {0};
    if (lost->survivors)
        survivors_examine(lost->survivors, thread, with_mappings, &s.evidence);
    if (lost->any)
        search_descriptors(lost, thread, &s);
    if (lost->any && with_mappings)
        search_mappings(lost, thread, &s);
    return s;
}

/* ---- Not searching it again ---- */

static bool is_concerned(const void *ctx, struct file_id file)
{
    const struct lost_descriptors *lost = ctx;
    return has_lost_handle(lost, file) ||
           (lost->survivors && survivors_concern(lost->survivors, file));
}

/* False if the process cannot be identified, or looks different for the moment. */
static bool make_key(const struct lost_descriptors *lost, pid_t thread, struct finding_key *key)
{
    struct descriptors ends =
        descriptors_find(thread, DESCRIPTORS_ENDS, (struct file_filter){is_concerned, lost});
    *key = (struct finding_key){.loss = lost->loss, .process = process_id(thread)};
    key->started_us = process_started_us(key->process);
    for (int i = 0; i < ends.count; i++)
        key->ends =
            (key->ends ^ ends.items[i].file.ino ^ (uint64_t)(ends.items[i].number + 1) << 20) *
            0x9e3779b97f4a7c15u;
    descriptors_free(&ends);
    return key->process && ends.extent != DESCRIPTORS_HIDDEN && !ends.executes;
}

/*
 * A process without lost descriptors stays so until the next loss. One with some may have closed
 * them, or put a sound one of the same file under the same number.
 */
static bool still_holds(const struct lost_descriptors *lost, pid_t thread, const struct search *s)
{
    bool holds = count_evidence(s) == 0 || !find_opened(lost, thread, false);
    for (size_t i = 0; holds && i < count_evidence(s); i++) {
        const struct evidence e = evidence_at(s, i);
        if (e.number == EVIDENCE_MAPPING)
            return false;
        struct descriptors now =
            descriptors_find_at(thread, e.number, (struct file_filter){is_concerned, lost});
        holds = now.count == 1 && now.items[0].file.ino == e.ino;
        descriptors_free(&now);
    }
    return holds;
}

static struct search search_once(const struct lost_descriptors *lost, pid_t thread)
{
    struct finding_key key;
    struct search s = {0};
    bool has_key = lost->loss && make_key(lost, thread, &key);
    if (has_key && findings_get(&key, &s.evidence) && still_holds(lost, thread, &s))
        return s;
    array_free(&s.evidence);
    s = search_process(lost, thread, true);
    bool may_mix_up = count_evidence(&s) > 0 && (s.has_sound || find_opened(lost, thread, false));
    if (has_key && !s.hidden && !s.executes && !may_mix_up)
        findings_put(&key, &s.evidence);
    return s;
}

/* ---- Ancestors ---- */

/* The caller's process and its ancestors, as far as they have been examined. */
struct lineage {
    const struct lost_descriptors *lost;
    bool with_mappings;
    struct lost_holder found;
    int count;
    pid_t processes[256];
};

static bool is_locked_again(const struct lineage *below, uint64_t ino)
{
    const struct lost_descriptors *lost = below->lost;
    for (size_t k = 0; k < lost->count; k++) {
        const struct open_file *file = &lost->files[k];
        bool counts = file->locked && is_of(file, ino);
        pid_t opener = counts && below->count ? process_id(file->opener) : 0;
        for (int i = 0; opener && i < below->count; i++)
            if (below->processes[i] == opener)
                return true;
    }
    return false;
}

static enum lost_verdict examine(struct lineage *below, pid_t thread)
{
    const struct lost_descriptors *lost = below->lost;
    struct search s =
        below->with_mappings ? search_once(lost, thread) : search_process(lost, thread, false);
    const struct open_file *opened =
        s.hidden || !below->with_mappings ? find_opened(lost, thread, true) : NULL;
    uint64_t found = opened ? opened->nodeid : 0;
    for (size_t i = 0; !found && i < count_evidence(&s); i++)
        if (!is_locked_again(below, evidence_at(&s, i).ino))
            found = evidence_at(&s, i).ino;
    array_free(&s.evidence);
    if (found) {
        const pid_t process = process_id(thread);
        below->found = (struct lost_holder){process ? process : thread, found};
    }
    return found ? LOST_YES : s.hidden ? LOST_UNKNOWN : LOST_NO;
}

static enum lost_verdict examine_lineage(struct lineage *below, pid_t thread, bool ancestors)
{
    const int most = sizeof(below->processes) / sizeof(below->processes[0]);
    enum lost_verdict verdict = examine(below, thread);
    pid_t process = ancestors ? process_id(thread) : 0;
    while (verdict != LOST_YES && process && below->count < most) {
        below->processes[below->count++] = process;
        process = process_parent(process);
        if (process && examine(below, process) == LOST_YES)
            verdict = LOST_YES;
    }
    return verdict;
}

struct lost_holder lost_descriptors_in(const struct lost_descriptors *lost, pid_t thread,
                                       bool ancestors)
{
    struct lineage below = {.lost = lost, .with_mappings = true};
    bool goes_on = examine_lineage(&below, thread, ancestors) == LOST_YES && ancestors;
    for (int i = 0; goes_on && i < PROCESS_MAX_GENERATIONS; i++) {
        const pid_t parent = process_parent(below.found.process);
        goes_on = parent && examine(&below, parent) == LOST_YES;
    }
    return below.found;
}

/* /proc no longer shows a descriptor whose FLUSH waits for a writeback or a lock of the kernel. */
static bool has_closing_ancestor(pid_t thread)
{
    for (int i = 0; thread && i < PROCESS_MAX_GENERATIONS; i++, thread = process_parent(thread)) {
        const enum process_phase phase = process_phase(thread);
        if (phase == PROCESS_EXITS || phase == PROCESS_EXECUTES || system_call_delays_flush(thread))
            return true;
    }
    return thread != 0;
}

bool lost_descriptors_rule_out(const struct lost_descriptors *lost, pid_t thread,
                               bool with_mappings)
{
    return thread && lost_descriptors_at_loss(lost, thread, true) == LOST_NO &&
           !(with_mappings && lost_descriptors_in(lost, thread, true).process) &&
           !has_closing_ancestor(thread);
}

enum lost_verdict lost_descriptors_at_loss(const struct lost_descriptors *lost, pid_t thread,
                                           bool ancestors)
{
    return examine_lineage(&(struct lineage){.lost = lost}, thread, ancestors);
}
