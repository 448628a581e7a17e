/* SPDX-License-Identifier: MIT */
#include "fuse/fence/search_cache.h"

#include <pthread.h>

#include "base/clock.h"
#include "base/stretch.h"

enum { FINDINGS = 1024, PARTIAL_LIFE_US = 1000 * 1000 };

struct finding {
    struct finding_key key;
    uint64_t used; /* the table's clock at its last use */
    uint64_t made_us;
    uint64_t closed_us; /* search_cache_note_close() */
    struct array evidence;
    enum finding_state state;
};

static struct {
    pthread_mutex_t lock;
    uint64_t clock;
    struct finding findings[FINDINGS];
} table = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The one of that kind and process id, or else the least recently used. */
static struct finding *find_slot(const struct finding_key *key)
{
    struct finding *oldest = table.findings;
    for (struct finding *f = table.findings; f < table.findings + FINDINGS; f++) {
        if (f->key.process == key->process && f->key.skips_mappings == key->skips_mappings)
            return f;
        oldest = f->used < oldest->used ? f : oldest;
    }
    return oldest;
}

static bool is_of(const struct finding *f, const struct finding_key *key)
{
    return f->key.loss == key->loss && f->key.process == key->process &&
           f->key.skips_mappings == key->skips_mappings;
}

static bool is_for(const struct finding *f, const struct finding_key *key)
{
    return is_of(f, key) && f->key.closes == key->closes && f->key.started_us == key->started_us &&
           f->key.asked_us > f->closed_us;
}

static bool is_recent(const struct finding *f)
{
    return clock_boot_us() < f->made_us + stretched(PARTIAL_LIFE_US);
}

uint64_t search_cache_cleared_us(const struct finding_key *key)
{
    pthread_mutex_lock(&table.lock);
    struct finding *f = find_slot(key);
    const bool found =
        is_for(f, key) && f->key.is_partial && f->evidence.bytes == 0 && is_recent(f);
    const uint64_t made_us = found ? f->made_us : 0;
    if (found)
        f->used = ++table.clock;
    pthread_mutex_unlock(&table.lock);
    return made_us;
}

bool search_cache_get(const struct finding_key *key, struct array *evidence)
{
    pthread_mutex_lock(&table.lock);
    struct finding *f = find_slot(key);
    bool found = is_for(f, key) && f->key.files == key->files &&
                 (!key->is_partial || is_recent(f)) &&
                 (f->state != FINDING_HOLDER || f->evidence.bytes);
    if (found) {
        f->used = ++table.clock;
        array_append(evidence, f->evidence.data, f->evidence.bytes);
    }
    pthread_mutex_unlock(&table.lock);
    return found;
}

void search_cache_put(const struct finding_key *key, const struct array *evidence)
{
    pthread_mutex_lock(&table.lock);
    struct finding *f = find_slot(key);
    if (evidence->bytes == 0)
        f->state = FINDING_NO_HOLDER;
    else if (!is_of(f, key))
        f->state = FINDING_HOLDER;
    f->key = *key;
    f->made_us = clock_boot_us();
    f->used = ++table.clock;
    array_free(&f->evidence);
    array_append(&f->evidence, evidence->data, evidence->bytes);
    pthread_mutex_unlock(&table.lock);
}

void search_cache_note_close(pid_t process)
{
    const struct finding_key key = {.process = process};
    pthread_mutex_lock(&table.lock);
    struct finding *f = find_slot(&key);
    if (f->key.process != process || f->key.skips_mappings) {
        array_free(&f->evidence);
        *f = (struct finding){.key = key};
    }
    f->used = ++table.clock;
    f->closed_us = clock_boot_us();
    pthread_mutex_unlock(&table.lock);
}

enum finding_state search_cache_state(uint64_t loss, pid_t process)
{
    const struct finding_key key = {.loss = loss, .process = process};
    pthread_mutex_lock(&table.lock);
    const struct finding *f = find_slot(&key);
    const enum finding_state state = is_of(f, &key) ? f->state : FINDING_NONE;
    pthread_mutex_unlock(&table.lock);
    return state;
}

void search_cache_note_evidence(uint64_t loss, pid_t process)
{
    const struct finding_key key = {.loss = loss, .process = process};
    pthread_mutex_lock(&table.lock);
    struct finding *f = find_slot(&key);
    if (!is_of(f, &key)) {
        array_free(&f->evidence);
        *f = (struct finding){.key = key, .used = ++table.clock, .state = FINDING_HOLDER};
    }
    pthread_mutex_unlock(&table.lock);
}
