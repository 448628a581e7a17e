/* SPDX-License-Identifier: MIT */
#include "fuse/fence/lost_descriptors.h"

#include <fcntl.h>

#include "base/array_items.h"
#include "base/memory.h"
#include "fuse/fence/previous_holders.h"

/* ---- Handles ---- */

static bool has_lost_handle(const struct lost_files *files, struct file_id id)
{
    if (file_id_may_be_on(id, files->device))
        array_for_each (const struct open_file, file, &files->lost)
            if (open_file_is(file, id.ino))
                return true;
    return false;
}

bool lost_descriptors_concern(const void *lost_files, struct file_id file)
{
    const struct lost_files *files = lost_files;
    return has_lost_handle(files, file) || previous_holders_concern(&files->dead_locks, file);
}

/* A daemon outlives its opener by months. Reading a start time blocks during execve(2). */
static bool has_reused_id(struct process_table *t, const struct open_file *file)
{
    return file->opened_us && process_table_lives(t, file->opener) &&
           (uint64_t)process_table_fact(t, file->opener, FACT_STARTED_US) > file->opened_us;
}

bool lost_descriptors_is_opener(const struct holder_search *s, const struct open_file *file,
                                pid_t thread)
{
    const pid_t process = process_table_id(s->table, thread);
    return process && process_table_id(s->table, file->opener) == process &&
           !has_reused_id(s->table, file);
}

const struct open_file *lost_descriptors_opened(const struct holder_search *s,
                                                const struct array *files, pid_t thread)
{
    array_for_each (const struct open_file, file, files)
        if (lost_descriptors_is_opener(s, file, thread))
            return file;
    return NULL;
}

/* Whether the sound handle explains one descriptor or mapping of that process. */
static bool explains(const struct holder_search *s, const struct open_file *file, pid_t process)
{
    if (!process || process_table_id(s->table, file->opener) != process)
        return false;
    if (file->is_locked || file->is_used)
        return true;
    return file->opener_had_lost == ANSWER_UNKNOWN
               ? !lost_descriptors_opened(s, &s->files->lost, process)
               : file->opener_had_lost == ANSWER_NO;
}

/* ---- Descriptors ---- */

static bool may_be(const struct holder_search *s, const struct descriptor *d,
                   const struct open_file *file)
{
    return open_file_is(file, d->file.ino) && (d->flags & O_ACCMODE) == file->access &&
           file_id_may_be_on(d->file, s->files->device);
}

static const struct open_file *find_lost_like(const struct holder_search *s,
                                              const struct descriptor *d)
{
    array_for_each (const struct open_file, file, &s->files->lost)
        if (may_be(s, d, file))
            return file;
    return NULL;
}

static const struct descriptors *parents_descriptors(const struct holder_search *s, pid_t thread)
{
    const pid_t parent = process_table_parent(s->table, thread);
    return process_table_descriptors(s->table, process_table_live_thread(s->table, parent),
                                     DESCRIPTORS_ALL);
}

/* Of one descriptor, or of all of a process that look like one lost handle and are not inherited.
 */
struct verdict {
    struct map_link link;
    bool is_sound;
};

static const struct verdict *find_verdict(const struct holder_search *s, uint64_t key)
{
    return map_entry(map_find(&s->verdicts, key), struct verdict, link);
}

static bool add_verdict(struct holder_search *s, uint64_t key, bool is_sound)
{
    struct verdict *verdict = memory_alloc(sizeof(*verdict));
    verdict->is_sound = is_sound;
    map_insert(&s->verdicts, key, &verdict->link);
    return is_sound;
}

static uint64_t key_of(pid_t thread, int number)
{
    return (uint64_t)thread << 32 | (uint32_t)number;
}

static uint64_t key_of_lost(const struct holder_search *s, pid_t thread,
                            const struct open_file *lost)
{
    return key_of(thread, -1 - (int)(lost - array_items(const struct open_file, &s->files->lost)));
}

static bool looks_like(const struct open_file *file, const struct open_file *lost)
{
    return file->access == lost->access &&
           (open_file_is(file, lost->nodeid) || open_file_is(file, lost->ino));
}

/* The sound handles that look like `lost`, and of which the process has a descriptor. */
static int count_own_handles(const struct holder_search *s, const struct descriptors *own,
                             const struct open_file *lost)
{
    const pid_t process = process_table_id(s->table, own->thread);
    int count = 0;
    array_for_each (const struct open_file, file, &s->files->sound)
        count += looks_like(file, lost) && !file->may_be_spare && explains(s, file, process);
    return count;
}

/* Whether the process has opened all its descriptors that look like `lost` and are not inherited.
 */
static bool has_opened_enough(struct holder_search *s, const struct descriptors *own,
                              const struct open_file *lost)
{
    const struct descriptors *parent = parents_descriptors(s, own->thread);
    int left = count_own_handles(s, own, lost);
    for (int i = 0, at; left >= 0 && i < own->count; i++)
        left -= may_be(s, &own->items[i], lost) && !process_table_is_duplicate(own, i) &&
                process_table_shares(own, i, parent, &at) != ANSWER_YES;
    return left >= 0;
}

static bool is_own_sound(struct holder_search *s, const struct descriptors *own,
                         const struct open_file *lost)
{
    const uint64_t key = key_of_lost(s, own->thread, lost);
    const struct verdict *known = find_verdict(s, key);
    return known ? known->is_sound : add_verdict(s, key, has_opened_enough(s, own, lost));
}

/* Item k looks like `lost`. */
static bool is_sound(struct holder_search *s, const struct descriptors *own, int k,
                     const struct open_file *lost)
{
    uint64_t keys[PROCESS_MAX_GENERATIONS]; /* of the ancestors on the way */
    int count = 0;
    const struct verdict *known = NULL;
    while (!known && count < PROCESS_MAX_GENERATIONS) {
        const struct descriptors *parent = parents_descriptors(s, own->thread);
        if (process_table_shares(own, k, parent, &k) != ANSWER_YES)
            break;
        own = parent;
        keys[count] = key_of(own->thread, own->items[k].number);
        known = find_verdict(s, keys[count]);
        count += !known;
    }
    const bool sound =
        known ? known->is_sound : count < PROCESS_MAX_GENERATIONS && is_own_sound(s, own, lost);
    while (count > 0)
        add_verdict(s, keys[--count], sound);
    return sound;
}

/* ---- Mappings ---- */

static bool may_map(const struct holder_search *s, const struct open_file *file,
                    const struct mapping *mapping)
{
    return open_file_is(file, mapping->file.ino) && file->access != O_WRONLY &&
           file_id_may_be_on(mapping->file, s->files->device);
}

static bool has_mapping(struct process_table *t, pid_t process, const struct mapping *mapping)
{
    const struct maps *maps = process_table_maps(t, process_table_live_thread(t, process));
    for (int i = 0; i < maps->count; i++)
        if (maps->items[i].address == mapping->address &&
            maps->items[i].file.ino == mapping->file.ino)
            return true;
    return false;
}

static pid_t trace_mapping(struct process_table *t, pid_t thread, const struct mapping *mapping)
{
    pid_t highest = process_table_id(t, thread);
    for (int i = 0;
         i < PROCESS_MAX_GENERATIONS && has_mapping(t, process_table_parent(t, highest), mapping);
         i++)
        highest = process_table_parent(t, highest);
    return highest;
}

static bool is_mapping_lost(const struct holder_search *s, pid_t thread,
                            const struct mapping *mapping)
{
    bool looks_lost = false, may_be_inherited = false;
    array_for_each (const struct open_file, file, &s->files->lost) {
        looks_lost |= may_map(s, file, mapping);
        may_be_inherited |= may_map(s, file, mapping) && file->was_closed;
    }
    if (!looks_lost)
        return false;
    const pid_t highest = trace_mapping(s->table, thread, mapping);
    array_for_each (const struct open_file, file, &s->files->lost)
        if (may_map(s, file, mapping) && process_table_id(s->table, file->opener) == highest)
            return true;
    array_for_each (const struct open_file, file, &s->files->sound)
        if (may_map(s, file, mapping) && (file->is_locked || !may_be_inherited) &&
            explains(s, file, highest))
            return false;
    return true;
}

/* ---- One process ---- */

static bool has_evidence(const struct finding *f, uint64_t ino)
{
    array_for_each (const struct evidence, e, &f->evidence)
        if (e->ino == ino)
            return true;
    return false;
}

static void add_evidence(struct finding *f, uint64_t ino, int number)
{
    if (!has_evidence(f, ino))
        *array_add(struct evidence, &f->evidence) = (struct evidence){ino, number};
}

/* `proven`: NULL, or a sound handle. All descriptors of the thread that may be it, are. */
static struct finding search(struct holder_search *s, pid_t thread, bool with_mappings,
                             const struct open_file *proven)
{
    struct finding f = {0};
    bool has_sound = false;
    const struct descriptors *own = process_table_descriptors(s->table, thread, DESCRIPTORS_ALL);
    array_for_each (const struct dead_lock, lock, &s->files->dead_locks) {
        int number = EVIDENCE_MAPPING;
        if (previous_holders_held(s->table, lock, thread, with_mappings, &number))
            add_evidence(&f, lock->entry.ino, number);
    }
    for (int k = 0; k < own->count; k++) {
        const struct open_file *lost = find_lost_like(s, &own->items[k]);
        const bool is_proven = proven && may_be(s, &own->items[k], proven);
        if (lost && (is_proven || is_sound(s, own, k, lost)))
            has_sound = true;
        else if (lost)
            add_evidence(&f, own->items[k].file.ino, own->items[k].number);
    }
    const struct maps *maps = with_mappings ? process_table_maps(s->table, thread) : NULL;
    for (int i = 0; maps && i < maps->count; i++)
        if (is_mapping_lost(s, thread, &maps->items[i]))
            add_evidence(&f, maps->items[i].file.ino, EVIDENCE_MAPPING);
    const bool is_hidden = own->extent == DESCRIPTORS_HIDDEN;
    f.answer = f.evidence.bytes ? ANSWER_YES : is_hidden ? ANSWER_UNKNOWN : ANSWER_NO;
    f.may_change =
        is_hidden || own->executes ||
        (f.evidence.bytes && (has_sound || lost_descriptors_opened(s, &s->files->sound, thread)));
    return f;
}

struct kept_finding {
    struct map_link link;
    struct finding finding;
};

struct finding lost_descriptors_find(struct holder_search *s, pid_t thread, enum search_kind kind)
{
    const uint64_t key = key_of(thread, kind == SEARCH_ALL);
    struct kept_finding *kept = map_entry(map_find(&s->findings, key), struct kept_finding, link);
    if (!kept) {
        kept = memory_alloc(sizeof(*kept));
        kept->finding = search(s, thread, kind == SEARCH_ALL, nullptr);
        map_insert(&s->findings, key, &kept->link);
    }
    struct finding copy = {.answer = kept->finding.answer, .may_change = kept->finding.may_change};
    array_append(&copy.evidence, kept->finding.evidence.data, kept->finding.evidence.bytes);
    return copy;
}

struct holder_search lost_descriptors_begin(const struct lost_files *files,
                                            struct process_table *table)
{
    struct holder_search s = {.files = files, .table = table};
    map_init(&s.findings);
    map_init(&s.verdicts);
    return s;
}

void lost_descriptors_end(struct holder_search *s)
{
    map_for_each (link, &s->findings)
        array_free(&map_entry(link, struct kept_finding, link)->finding.evidence);
    map_free_all(&s->findings, offsetof(struct kept_finding, link));
    map_free_all(&s->verdicts, offsetof(struct verdict, link));
}

/* ---- A request for a lock ---- */

/* The index of the only open file in `list` that may be the handle; or -1. */
static int find_only(const struct holder_search *s, const struct descriptors *list,
                     const struct open_file *file)
{
    int found = -1, count = 0;
    for (int i = 0; i < list->count; i++) {
        if (may_be(s, &list->items[i], file) && !process_table_is_duplicate(list, i)) {
            found = i;
            count++;
        }
    }
    return count == 1 && list->extent == DESCRIPTORS_COMPLETE && !list->executes ? found : -1;
}

/* Whether all of the thread's descriptors that may be the request's handle are known to be it. */
static enum lock_verdict identify(const struct holder_search *s, pid_t thread,
                                  const struct open_file *used)
{
    const struct descriptors *own = process_table_descriptors(s->table, thread, DESCRIPTORS_ALL);
    const int k = find_only(s, own, used);
    if (k < 0)
        return LOCK_IS_REFUSED;
    /* Another of its threads may have closed the very descriptor, and left a lost one. */
    if (lost_descriptors_is_opener(s, used, thread))
        return used->was_closed ? LOCK_MAY_BE_TAKEN : LOCK_HANDLE_IS_KEPT;
    const pid_t opener = process_table_live_thread(s->table, used->opener);
    const struct descriptors *shown = process_table_descriptors(s->table, opener, DESCRIPTORS_ALL);
    int at;
    if (!lost_descriptors_is_opener(s, used, opener) ||
        process_table_shares(own, k, shown, &at) != ANSWER_YES)
        return LOCK_MAY_BE_TAKEN;
    /* While the opener closes a locked handle, that would explain its other descriptor. */
    if (find_only(s, shown, used) < 0)
        return LOCK_IS_REFUSED;
    return process_table_fact(s->table, thread, FACT_THREAD_COUNT) == 1 ? LOCK_HANDLE_IS_KEPT
                                                                        : LOCK_MAY_BE_TAKEN;
}

/* The second search has a copy of the handles to itself, since no change may rest on it. */
enum lock_verdict lost_descriptors_judge_lock(const struct holder_search *s, pid_t thread,
                                              bool trusts_spares)
{
    const struct open_file *used = nullptr;
    array_for_each (const struct open_file, file, &s->files->sound)
        used = file->is_used ? file : used;
    const enum lock_verdict verdict = used ? identify(s, thread, used) : LOCK_IS_REFUSED;

    struct lost_files files = *s->files;
    files.sound = (struct array){0};
    array_append(&files.sound, s->files->sound.data, s->files->sound.bytes);
    if (trusts_spares && !lost_descriptors_opened(s, &files.lost, thread)) {
        array_for_each (struct open_file, file, &files.sound) {
            if (!used || file->ino != used->ino) {
                file->may_be_spare = false;
                file->opener_had_lost = ANSWER_NO;
            }
        }
    }
    struct holder_search second = lost_descriptors_begin(&files, s->table);
    struct finding f = search(&second, thread, true, verdict == LOCK_IS_REFUSED ? nullptr : used);
    array_free(&f.evidence);
    lost_descriptors_end(&second);
    array_free(&files.sound);
    if (f.answer != ANSWER_NO)
        return LOCK_IS_REFUSED;
    return verdict == LOCK_HANDLE_IS_KEPT ? verdict : LOCK_MAY_BE_TAKEN;
}
