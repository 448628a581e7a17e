/* SPDX-License-Identifier: MIT */
#include "fuse/lock/findings.h"

#include <pthread.h>

enum { FINDINGS = 1024 };

struct finding {
    struct finding_key key;
    uint64_t used; /* the table's clock at its last use */
    struct array evidence;
};

static struct {
    pthread_mutex_t lock;
    uint64_t clock;
    struct finding findings[FINDINGS];
} table = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The one with that process id, or else the least recently used. */
static struct finding *find_slot(const struct finding_key *key)
{
    struct finding *oldest = table.findings;
    for (struct finding *f = table.findings; f < table.findings + FINDINGS; f++) {
        if (f->key.process == key->process)
            return f;
        oldest = f->used < oldest->used ? f : oldest;
    }
    return oldest;
}

static bool keys_are_equal(const struct finding_key *a, const struct finding_key *b)
{
    return a->loss == b->loss && a->process == b->process && a->started_us == b->started_us &&
           a->ends == b->ends;
}

bool findings_get(const struct finding_key *key, struct array *evidence)
{
    pthread_mutex_lock(&table.lock);
    struct finding *f = find_slot(key);
    bool found = keys_are_equal(&f->key, key);
    if (found) {
        f->used = ++table.clock;
        array_append(evidence, f->evidence.data, f->evidence.bytes);
    }
    pthread_mutex_unlock(&table.lock);
    return found;
}

void findings_put(const struct finding_key *key, const struct array *evidence)
{
    pthread_mutex_lock(&table.lock);
    struct finding *f = find_slot(key);
    f->key = *key;
    f->used = ++table.clock;
    array_free(&f->evidence);
    array_append(&f->evidence, evidence->data, evidence->bytes);
    pthread_mutex_unlock(&table.lock);
}
