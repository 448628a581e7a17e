/* SPDX-License-Identifier: MIT */
#include "fuse/fence/lost_descriptors.h"

#include "base/clock.h"
#include "base/memory.h"
#include "fuse/caller/maps.h"
#include "fuse/caller/process.h"
#include "fuse/fence/previous_holders.h"
#include "fuse/fence/search_cache.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"

/* ---- What the mount knows ---- */

struct open_file {
    uint64_t id;
    uint64_t nodeid;
    uint64_t ino; /* what /proc shows of an alias (file/inode.h), sooner or later */
    int access;
    pid_t opener;
    uint64_t opened_us; /* 0: unknown */
    bool lost;
    bool locked;
    bool is_used; /* by the request in question */
};

struct lost_descriptors {
    dev_t device;
    uint64_t loss;
    uint64_t closes;
    struct previous_holders *previous; /* or NULL */
    bool any;                          /* of the files is lost */
    size_t count;
    struct open_file *files;
};

static void add_files(struct array *files, const struct inode *inode, const struct handle *through)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (h->opened && !h->released)
            *(struct open_file *)array_extend(files, sizeof(struct open_file)) =
                (struct open_file){.id = h->id.key,
                                   .nodeid = h->nodeid,
                                   .ino = nodeid_tree(h->nodeid) | handle_ino(h),
                                   .access = h->flags & O_ACCMODE,
                                   .opener = handle_opener(h),
                                   .opened_us = h->opened_us,
                                   .lost = h->lost,
                                   .locked = lock_owner_through(h),
                                   .is_used = h == through};
}

static const struct handle *first_lost(const struct inode *inode)
{
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (h->lost)
            return h;
    return NULL;
}

struct lost_descriptors *lost_descriptors_collect(struct mount *m, const struct handle *through)
{
    struct array files = {0};
    struct lost_descriptors *lost = memory_zalloc(sizeof(*lost));
    lost->device = m->device;
    lost->loss = m->fencing.fence.loss;
    lost->closes = m->fencing.fence.closes;
    lost->previous = m->fencing.fence.has_previous_holders
                         ? previous_holders_copy(m->fencing.fence.previous)
                         : NULL;
    lost->any = !list_is_empty(&m->files.lost);
    list_for_each_entry (const struct handle, h, &m->files.lost, of_lost)
        if (h == first_lost(h->inode))
            add_files(&files, h->inode, through);
    for (size_t i = 0; lost->previous && i < previous_holders_count(lost->previous); i++) {
        const struct inode *inode = inode_find(m, previous_holders_ino(lost->previous, i));
        if (inode && !first_lost(inode)) /* a repetition is harmless: none of them is traced */
            add_files(&files, inode, through);
    }
    lost->files = (struct open_file *)(void *)files.data;
    lost->count = files.bytes / sizeof(struct open_file);
    return lost;
}

void lost_descriptors_free(struct lost_descriptors *lost)
{
    previous_holders_free(lost->previous);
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

/* A daemon outlives its opener by months. Reading a start time blocks during execve(2). */
static bool has_reused_id(const struct open_file *file)
{
    return file->opened_us && process_phase(file->opener) == PROCESS_LIVES &&
           process_started_us(file->opener) > file->opened_us;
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
        if (process_id(file->opener) != process)
            last = file->opener;
        else if (!has_reused_id(file))
            return file;
    }
    return NULL;
}

bool lost_descriptors_opened_by(const struct lost_descriptors *lost, pid_t thread)
{
    return find_opened(lost, thread, true) != NULL;
}

static bool is_known_holder(const struct lost_descriptors *lost, pid_t process)
{
    const enum finding_state state = search_cache_state(lost->loss, process);
    return state == FINDING_NONE ? lost_descriptors_opened_by(lost, process)
                                 : state == FINDING_HOLDER;
}

/* Whether the handle explains one descriptor or mapping of that process. */
static bool explains(const struct open_file *file, pid_t process, bool is_holder)
{
    return !file->lost && (!is_holder || file->locked || file->is_used) &&
           process_id(file->opener) == process;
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
    struct descriptors s = descriptors_find(process_live_thread(thread), DESCRIPTORS_ALL,
                                            (struct file_filter){has_lost_handle, lost});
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
    const pid_t process = process_id(root->thread);
    const bool is_holder = is_known_holder(lost, process);
    for (size_t i = 0; process && unexplained > 0 && i < lost->count; i++) {
        const struct open_file *file = &lost->files[i];
        unexplained -= may_be(&root->items[k], file) && explains(file, process, is_holder);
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
    struct maps maps =
        maps_find(process_live_thread(process), (struct file_filter){has_lost_handle, lost});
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
    const bool is_holder = is_known_holder(lost, root);
    for (size_t i = 0; i < lost->count; i++) {
        const struct open_file *file = &lost->files[i];
        if (!may_map(file, mapping) || process_id(file->opener) != root)
            continue;
        if (file->lost)
            return false;
        sound = sound || explains(file, root, is_holder);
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
    if (lost->previous)
        previous_holders_examine(lost->previous, thread, with_mappings, &s.evidence);
    if (lost->any)
        search_descriptors(lost, thread, &s);
    if (lost->any && with_mappings)
        search_mappings(lost, thread, &s);
    if (count_evidence(&s) > 0)
        search_cache_note_evidence(lost->loss, process_id(thread));
    return s;
}

/* ---- Not searching it again ---- */

static bool is_concerned(const void *ctx, struct file_id file)
{
    const struct lost_descriptors *lost = ctx;
    return has_lost_handle(lost, file) ||
           (lost->previous && previous_holders_concern(lost->previous, file));
}

/* False if the process cannot be identified, or looks different for the moment. */
static bool begin_key(const struct lost_descriptors *lost, pid_t thread, bool with_mappings,
                      struct finding_key *key)
{
    const pid_t process = process_id(thread);
    if (!process || process_phase(thread) == PROCESS_EXECUTES)
        return false;
    *key = (struct finding_key){.loss = lost->loss,
                                .closes = lost->closes,
                                .process = process,
                                .started_us = process_started_us(process),
                                .asked_us = clock_boot_us(),
                                .skips_mappings = !with_mappings};
    return true;
}

/* False likewise, or if its descriptors are hidden. */
static bool complete_key(const struct lost_descriptors *lost, pid_t thread, struct finding_key *key)
{
    struct descriptors own =
        descriptors_find(thread, DESCRIPTORS_MOST, (struct file_filter){is_concerned, lost});
    key->is_partial = own.extent == DESCRIPTORS_PARTIAL;
    for (int i = 0; i < own.count; i++)
        key->files =
            (key->files ^ own.items[i].file.ino ^ (uint64_t)(own.items[i].number + 1) << 20) *
            0x9e3779b97f4a7c15u;
    for (size_t i = 0; (own.count || key->is_partial) && i < lost->count; i++)
        if (explains(&lost->files[i], key->process, false)) /* a count may rest on them */
            key->files = (key->files ^ lost->files[i].id) * 0x9e3779b97f4a7c15u;
    descriptors_free(&own);
    return own.extent != DESCRIPTORS_HIDDEN && !own.executes;
}

/* An ancestor has passed nothing that it received since on to a child that it had already. */
static bool was_clear_after_fork(const struct finding_key *key, pid_t child)
{
    const uint64_t cleared_us = child ? search_cache_cleared_us(key) : 0;
    return cleared_us && process_phase(child) == PROCESS_LIVES &&
           !process_is_younger(child, cleared_us);
}

/* A holder may have unmapped the file, or put a sound descriptor of it under the same number. */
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

/* `child`: for which it is searched as an ancestor; or 0. */
static struct search search_once(const struct lost_descriptors *lost, pid_t thread,
                                 bool with_mappings, pid_t child)
{
    struct finding_key key;
    struct search s = {0};
    bool has_key = begin_key(lost, thread, with_mappings, &key);
    if (has_key && was_clear_after_fork(&key, child))
        return s;
    has_key = has_key && complete_key(lost, thread, &key);
    if (has_key && search_cache_get(&key, &s.evidence) && still_holds(lost, thread, &s))
        return s;
    array_free(&s.evidence);
    s = search_process(lost, thread, with_mappings);
    bool may_mix_up = count_evidence(&s) > 0 && (s.has_sound || find_opened(lost, thread, false));
    if (has_key && !s.hidden && !s.executes && !may_mix_up)
        search_cache_put(&key, &s.evidence);
    return s;
}

/* ---- Ancestors ---- */

/* The caller's process and its ancestors, as far as they have been examined. */
struct lineage {
    const struct lost_descriptors *lost;
    bool with_mappings;
    bool counts_openers; /* also where /proc shows that they have no descriptor */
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

/* An opener that has taken the lock again has closed the lost descriptor. */
static uint64_t find_lost_by_opener(const struct lineage *below, pid_t thread)
{
    const struct lost_descriptors *lost = below->lost;
    const struct open_file *opened = find_opened(lost, thread, true);
    if (!opened || is_locked_again(below, opened->nodeid))
        return 0;
    for (size_t i = 0; i < lost->count; i++)
        if (lost->files[i].locked && is_of(&lost->files[i], opened->nodeid) &&
            explains(&lost->files[i], process_id(thread), true))
            return 0;
    return opened->nodeid;
}

static bool examine(struct lineage *below, pid_t caller)
{
    const struct lost_descriptors *lost = below->lost;
    const pid_t thread = process_live_thread(caller);
    const pid_t child = below->count ? below->processes[below->count - 1] : 0;
    struct search s = below->counts_openers
                          ? search_process(lost, thread, false)
                          : search_once(lost, thread, below->with_mappings, child);
    uint64_t found = s.hidden || below->counts_openers ? find_lost_by_opener(below, thread) : 0;
    for (size_t i = 0; !found && i < count_evidence(&s); i++)
        if (!is_locked_again(below, evidence_at(&s, i).ino))
            found = evidence_at(&s, i).ino;
    array_free(&s.evidence);
    if (found) {
        const pid_t process = process_id(thread);
        below->found = (struct lost_holder){process ? process : thread, found};
    }
    return found;
}

static bool examine_lineage(struct lineage *below, pid_t thread, bool ancestors)
{
    const int most = sizeof(below->processes) / sizeof(below->processes[0]);
    bool found = examine(below, thread);
    pid_t process = ancestors ? process_id(thread) : 0;
    while (!found && process && below->count < most) {
        below->processes[below->count++] = process;
        process = process_parent(process);
        found = process && examine(below, process);
    }
    return found;
}

struct lost_holder lost_descriptors_in(const struct lost_descriptors *lost, pid_t thread,
                                       bool ancestors)
{
    struct lineage below = {.lost = lost, .with_mappings = true};
    bool goes_on = examine_lineage(&below, thread, ancestors) && ancestors;
    for (int i = 0; goes_on && i < PROCESS_MAX_GENERATIONS; i++) {
        const pid_t parent = process_parent(below.found.process);
        goes_on = parent && examine(&below, parent);
    }
    return below.found;
}

struct lost_holder lost_descriptors_at_loss(const struct lost_descriptors *lost, pid_t thread,
                                            bool ancestors)
{
    struct lineage below = {.lost = lost, .counts_openers = true};
    examine_lineage(&below, thread, ancestors);
    return below.found;
}

bool lost_descriptors_are_shown(const struct lost_descriptors *lost, pid_t thread)
{
    struct lineage below = {.lost = lost};
    return examine_lineage(&below, thread, true);
}
