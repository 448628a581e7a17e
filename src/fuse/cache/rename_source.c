/* SPDX-License-Identifier: MIT */
#include "fuse/cache/rename_source.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "formats/deadlines.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/layer.h"

uint32_t rename_key_of(struct kernel_name name)
{
    return ((uint32_t)kernel_name_hash(name) | 2) & ~(uint32_t)RENAME_AGAIN;
}

static uint32_t last_key(const struct request *r)
{
    return (uint32_t)r->just_found & ~(uint32_t)RENAME_AGAIN;
}

/* The kernel looks a name up twice if the first reply has contradicted its entry. */
static uint32_t previous_key(const struct request *r, uint32_t target_key)
{
    const uint32_t last = last_key(r);
    return last == target_key ? (uint32_t)(r->just_found >> 32) : last;
}

uint64_t rename_record_with(const struct request *r, uint32_t target_key)
{
    return (r->caller ? (uint64_t)previous_key(r, target_key) << 32 : 0) | target_key;
}

/* When its last removal became visible; UINT64_MAX: not yet. A shared slot only costs LOOKUPs. */
static uint64_t *taken_us_of(struct kernel_cache *cache, struct kernel_name name)
{
    return &cache->taken_us[kernel_name_hash(name) % KERNEL_RESTLESS_SLOTS];
}

/* If it has expired, only a request that has waited for this daemon can have used it. */
static void doubt(struct kernel_cache *cache, struct kernel_name name)
{
    const uint64_t now_us = clock_mono_us();
    struct kernel_name_state *state = kernel_cache_suspect(cache, name);
    if (state)
        state->doubted_us = now_us < state->expires_us ? UINT64_MAX : now_us + CACHED_LATEST_US;
    *taken_us_of(cache, name) = UINT64_MAX;
}

static void note_taken(struct kernel_cache *cache, struct kernel_name name)
{
    *taken_us_of(cache, name) = clock_mono_us();
}

/* The inode may reach the target in several steps, or by link(2) and unlink(2). */
static void each_taken(struct kernel_cache *cache, const struct store_change *change,
                       void (*each)(struct kernel_cache *cache, struct kernel_name name))
{
    const bool renames = store_change_is_rename(change);
    if (!change->local && renames)
        each(cache, (struct kernel_name){change->from.dir, change->from.text});
    if (!change->local && (renames || change->kind == STORE_CHANGE_UNLINK))
        each(cache, (struct kernel_name){change->name.dir, change->name.text});
}

void rename_source_note_change(struct kernel_cache *cache, const struct store_change *change)
{
    each_taken(cache, change, doubt);
}

void rename_source_note_visible(struct kernel_cache *cache, const struct store_change *change)
{
    each_taken(cache, change, note_taken);
}

bool rename_source_is_taken(struct kernel_cache *cache, struct kernel_name name, uint64_t since_us)
{
    return *taken_us_of(cache, name) > since_us;
}

struct search {
    struct kernel_name target;
    bool is_known; /* the kernel has found the inode by the target before */
    bool is_dir;
    bool lacks_thread;
    bool has_searched; /* and the last request of such a caller was a GETATTR of the directory */
    uint32_t found;    /* the key of the caller's previous name */
    uint32_t last;     /* differs from that if it is the target's key too */
    uint64_t since_us;
    enum source_evidence evidence;
    struct kernel_name best;
};

/* Whether a rename that has used the name would have come to its target long ago. */
static bool is_long_gone(const struct kernel_name_state *state, uint64_t since_us)
{
    return state->doubted_us && since_us >= max_of(state->doubted_us, state->expires_us);
}

/* A known target needs more than a cached source, or each LOOKUP of a hard link would check. */
static void consider(void *ctx, struct kernel_name name, struct kernel_name_state *state)
{
    struct search *s = ctx;
    const bool is_cached = s->since_us < state->expires_us;
    const bool is_doubted = s->since_us < state->doubted_us;
    enum source_evidence evidence = SOURCE_NONE;
    if (kernel_name_equals(name, s->target) ||
        (s->has_searched && is_long_gone(state, s->since_us)))
        return;
    if (s->lacks_thread && is_doubted && (is_cached || !s->is_known))
        evidence = is_cached ? SOURCE_IS_STILL_CACHED : SOURCE_WAS_JUST_TAKEN;
    else if (rename_key_of(name) == s->found)
        evidence = SOURCE_WAS_JUST_FOUND;
    else if (is_cached && is_doubted)
        evidence = SOURCE_WAS_MOVED;
    else if (state->expires_us && !s->is_known && (is_doubted || !state->doubted_us))
        evidence = is_cached ? SOURCE_IS_CACHED : SOURCE_HAS_EXPIRED;
    else if (s->last == rename_key_of(name)) /* the caller may have just found it */
        evidence = SOURCE_HAS_EXPIRED;
    else if (s->is_dir && name.dir != s->target.dir)
        evidence = SOURCE_IS_ELSEWHERE;
    if (evidence > s->evidence) {
        s->evidence = evidence;
        s->best = name;
    }
}

bool rename_source_has_old_name(struct kernel_cache *cache, struct kernel_name name,
                                uint64_t nodeid)
{
    struct search search = {.target = name, .is_known = true, .since_us = clock_mono_us()};
    kernel_cache_each_name(cache, nodeid, consider, &search);
    return search.evidence == SOURCE_WAS_MOVED;
}

uint64_t rename_displacement_of(uint32_t key, uint64_t ino)
{
    return ((uint64_t)key << 32) ^ (ino * UINT64_C(0x9e3779b97f4a7c15));
}

/* The record has the thread plus one, and in its upper half that of the name's hash. */
static void note_displacement(const struct request *r, struct kernel_name name, uint64_t ino)
{
    last_walk_note(&r->mount->requests->found, rename_displacement_of(rename_key_of(name), ino),
                   kernel_name_hash(name) >> 32 << 32 | ((uint64_t)r->caller + 1));
}

static void displace(void *ctx, struct kernel_name name, struct kernel_name_state *state)
{
    const struct request *r = ctx;
    (void)state;
    if (!kernel_name_equals(name, rename_target_of(r)))
        note_displacement(r, name, r->result.attr.ino);
}

/*
 * The reply takes its name from another inode, and a directory's old name from that. Callers
 * without a thread ID would take the new inode of their own source for another thread's finding.
 */
void rename_source_note_displaced(struct request *r)
{
    struct notifier *n = &r->mount->cache->notifier;
    const uint64_t ino = r->status == 0 ? r->result.attr.ino : 0;
    pthread_mutex_lock(&n->lock);
    const uint64_t old = kernel_cache_inode_of(&n->cache, rename_target_of(r));
    if (old && old != ino && (r->caller || !ino))
        note_displacement(r, rename_target_of(r), old);
    if (ino && S_ISDIR(r->result.attr.mode) && r->caller)
        kernel_cache_each_name(&n->cache, ino, displace, r);
    pthread_mutex_unlock(&n->lock);
}

/* A thread that has displaced the name itself has not found this inode by it. */
static bool is_displaced(const struct request *r, uint32_t key)
{
    const uint32_t thread = (uint32_t)last_walk_peek(
        &r->mount->requests->found, rename_displacement_of(key, r->result.attr.ino));
    return thread && (!r->caller || thread != (uint32_t)r->caller + 1);
}

/* Whether the caller may have just found the inode by another name that has the target's key. */
static bool is_namesake_displaced(const struct request *r, uint32_t target_key)
{
    const uint64_t record = last_walk_peek(&r->mount->requests->found,
                                           rename_displacement_of(target_key, r->result.attr.ino));
    return last_key(r) == target_key && is_displaced(r, target_key) &&
           record >> 32 != kernel_name_hash(rename_target_of(r)) >> 32;
}

struct rename_source *rename_source_find(const struct request *r, uint32_t target_key,
                                         bool has_searched)
{
    struct notifier *n = &r->mount->cache->notifier;
    struct rename_source *source = NULL;
    struct search search = {.target = rename_target_of(r),
                            .is_dir = S_ISDIR(r->result.attr.mode),
                            .lacks_thread = !r->caller,
                            .has_searched = has_searched,
                            .found = previous_key(r, target_key),
                            .last = last_key(r),
                            .since_us = r->since_us};
    pthread_mutex_lock(&n->lock);
    search.is_known = kernel_cache_has_name(&n->cache, search.target, r->result.attr.ino);
    kernel_cache_each_name(&n->cache, r->result.attr.ino, consider, &search);
    if (search.evidence < SOURCE_WAS_JUST_FOUND && search.found && is_displaced(r, search.found)) {
        source = memory_zalloc(sizeof(*source));
        source->key = search.found;
        source->evidence = SOURCE_WAS_JUST_FOUND;
    } else if (search.evidence < SOURCE_HAS_EXPIRED && is_namesake_displaced(r, target_key)) {
        source = memory_zalloc(sizeof(*source));
        source->key = target_key;
        source->evidence = SOURCE_HAS_EXPIRED;
    } else if (search.evidence != SOURCE_NONE) {
        source = memory_zalloc(sizeof(*source));
        source->key = rename_key_of(search.best);
        source->dir = search.best.dir;
        source->evidence = search.evidence;
        source->is_cached =
            r->since_us < kernel_cache_name_state(&n->cache, search.best)->expires_us;
        snprintf(source->name, sizeof(source->name), "%s", search.best.text);
    }
    pthread_mutex_unlock(&n->lock);
    return source;
}

int rename_source_query(const struct request *r, struct query_result *result)
{
    const struct rename_source *source = rename_source_of(r);
    const int status = source->dir ? store_lookup(r->store, source->dir, source->name,
                                                  strlen(source->name), &result->attr)
                                   : -ENOENT;
    result->number = status == 0 ? result->attr.ino : 0;
    return status == -ENOENT || status == -ESTALE ? 0 : status;
}
