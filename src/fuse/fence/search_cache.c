/* SPDX-License-Identifier: MIT */
#include "fuse/fence/search_cache.h"

#include <pthread.h>

#include "base/array_items.h"
#include "base/clock.h"
#include "base/stretch.h"

enum { ENTRIES = 1024, PARTIAL_LIFE_US = 1000 * 1000 };

struct key {
    uint64_t loss; /* these two are struct fence's */
    uint64_t closes;
    pid_t process;
    uint64_t started_us;
    uint64_t asked_us;   /* clock_boot_us() before the search; not compared */
    uint64_t files;      /* a hash of its descriptors and sound handles, of files with lost locks */
    bool is_partial;     /* that covers only some of its descriptors */
    bool skips_mappings; /* a process has an entry of each kind */
};

struct entry {
    struct key key;
    uint64_t used; /* the cache's clock at its last use */
    uint64_t made_us;
    uint64_t closed_us; /* search_cache_note_close() */
    struct array evidence;
    bool had_lost; /* also by a search that was not kept */
};

static struct {
    pthread_mutex_t lock;
    uint64_t clock;
    struct entry entries[ENTRIES];
} cache = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- Entries ---- */

/* Locks the cache. The entry of that kind and process id, or else the least recently used. */
static struct entry *lock_entry(const struct key *key)
{
    struct entry *oldest = cache.entries;
    pthread_mutex_lock(&cache.lock);
    for (struct entry *e = cache.entries; e < cache.entries + ENTRIES; e++) {
        if (e->key.process == key->process && e->key.skips_mappings == key->skips_mappings)
            return e;
        oldest = e->used < oldest->used ? e : oldest;
    }
    return oldest;
}

static void unlock_entry(struct entry *e, bool is_used)
{
    if (is_used)
        e->used = ++cache.clock;
    pthread_mutex_unlock(&cache.lock);
}

static void reset(struct entry *e, const struct key *key)
{
    array_free(&e->evidence);
    *e = (struct entry){.key = *key};
}

static bool is_of(const struct entry *e, const struct key *key)
{
    return e->key.loss == key->loss && e->key.process == key->process &&
           e->key.skips_mappings == key->skips_mappings;
}

static bool is_valid(const struct entry *e, const struct key *key)
{
    return is_of(e, key) && e->key.closes == key->closes && e->key.started_us == key->started_us &&
           e->key.asked_us > e->closed_us && e->had_lost == (e->evidence.bytes > 0);
}

static bool is_recent(const struct entry *e)
{
    return clock_boot_us() < e->made_us + stretched(PARTIAL_LIFE_US);
}

static bool get(const struct key *key, struct array *evidence)
{
    struct entry *e = lock_entry(key);
    const bool found =
        is_valid(e, key) && e->key.files == key->files && (!key->is_partial || is_recent(e));
    if (found)
        array_append(evidence, e->evidence.data, e->evidence.bytes);
    unlock_entry(e, found);
    return found;
}

static void put(const struct key *key, const struct array *evidence)
{
    struct entry *e = lock_entry(key);
    const uint64_t closed_us = e->closed_us;
    reset(e, key);
    e->closed_us = closed_us;
    e->made_us = clock_boot_us();
    e->had_lost = evidence->bytes > 0;
    array_append(&e->evidence, evidence->data, evidence->bytes);
    unlock_entry(e, true);
}

static void note_evidence(uint64_t loss, pid_t process)
{
    const struct key key = {.loss = loss, .process = process};
    struct entry *e = lock_entry(&key);
    if (!is_of(e, &key))
        reset(e, &key);
    e->had_lost = true;
    unlock_entry(e, true);
}

static void note_close(const struct key *key)
{
    struct entry *e = lock_entry(key);
    if (e->key.process != key->process || e->key.skips_mappings != key->skips_mappings)
        reset(e, key);
    e->closed_us = clock_boot_us();
    unlock_entry(e, true);
}

void search_cache_note_close(pid_t process)
{
    note_close(&(struct key){.process = process});
    note_close(&(struct key){.process = process, .skips_mappings = true});
}

void search_cache_recall_openers(struct lost_files *files, struct process_table *t)
{
    struct key key = {.loss = files->loss};
    enum answer had_lost = ANSWER_UNKNOWN;
    array_for_each (struct open_file, file, &files->sound) {
        if (key.process != process_table_id(t, file->opener)) {
            key.process = process_table_id(t, file->opener);
            struct entry *e = lock_entry(&key);
            had_lost = !is_of(e, &key) ? ANSWER_UNKNOWN : e->had_lost ? ANSWER_YES : ANSWER_NO;
            unlock_entry(e, false);
        }
        file->opener_had_lost = had_lost;
    }
}

/* ---- Keys ---- */

/* False if the process cannot be identified, or looks different for the moment. */
static bool begin_key(const struct holder_search *s, pid_t thread, enum search_kind kind,
                      struct key *key)
{
    const pid_t process = process_table_id(s->table, thread);
    if (!process || process_table_fact(s->table, thread, FACT_PHASE) == PROCESS_EXECUTES)
        return false;
    *key =
        (struct key){.loss = s->files->loss,
                     .closes = s->files->closes,
                     .process = process,
                     .started_us = (uint64_t)process_table_fact(s->table, process, FACT_STARTED_US),
                     .asked_us = s->files->copied_us,
                     .skips_mappings = kind != SEARCH_ALL};
    return true;
}

static uint64_t mix(uint64_t hash, uint64_t value)
{
    return (hash ^ value) * 0x9e3779b97f4a7c15u;
}

/* False likewise, or if its descriptors are hidden. */
static bool complete_key(const struct holder_search *s, pid_t thread, struct key *key)
{
    const struct descriptors *own = process_table_descriptors(s->table, thread, DESCRIPTORS_MOST);
    key->is_partial = own->extent == DESCRIPTORS_PARTIAL;
    for (const struct descriptor *d = own->items; d && d < own->items + own->count; d++)
        if (lost_descriptors_concern(s->files, d->file))
            key->files = mix(key->files, d->file.ino ^ (uint64_t)(d->number + 1) << 20);
    if (key->files || key->is_partial) /* a count may rest on its handles */
        array_for_each (const struct open_file, file, &s->files->sound)
            if (process_table_id(s->table, file->opener) == key->process)
                key->files = mix(key->files, file->id);
    return own->extent != DESCRIPTORS_HIDDEN && !own->executes;
}

/*
 * An ancestor has passed nothing that it received since on to a child that it had already. So one
 * with many descriptors is not even listed while its finding lasts.
 */
static bool was_clear_after_fork(struct process_table *t, const struct key *key, pid_t child)
{
    struct entry *e = lock_entry(key);
    const bool is_clear = is_valid(e, key) && e->key.is_partial && !e->had_lost && is_recent(e);
    const uint64_t made_us = e->made_us;
    unlock_entry(e, is_clear);
    return is_clear && process_table_lives(t, child) &&
           !process_table_is_younger(t, child, made_us);
}

/* A holder may have unmapped the file, or put a sound descriptor of it under the same number. */
static bool still_holds(const struct holder_search *s, pid_t thread, const struct array *evidence)
{
    struct file_id now;
    array_for_each (const struct evidence, e, evidence)
        if (e->number == EVIDENCE_MAPPING ||
            !process_table_probe(s->table, thread, e->number, &now) || now.ino != e->ino)
            return false;
    return !evidence->bytes || !lost_descriptors_opened(s, &s->files->sound, thread);
}

struct finding search_cache_find(struct holder_search *s, pid_t thread, enum search_kind kind,
                                 pid_t child)
{
    struct key key;
    struct finding f = {.answer = ANSWER_NO};
    bool has_key = kind != SEARCH_AT_LOSS && begin_key(s, thread, kind, &key);
    if (has_key && child && was_clear_after_fork(s->table, &key, child))
        return f;
    has_key = has_key && complete_key(s, thread, &key);
    if (has_key && get(&key, &f.evidence) && still_holds(s, thread, &f.evidence)) {
        f.answer = f.evidence.bytes ? ANSWER_YES : ANSWER_NO;
        return f;
    }
    array_free(&f.evidence);
    f = lost_descriptors_find(s, thread, kind);
    if (f.answer == ANSWER_YES)
        note_evidence(s->files->loss, process_table_id(s->table, thread));
    if (has_key && !f.may_change)
        put(&key, &f.evidence);
    return f;
}
