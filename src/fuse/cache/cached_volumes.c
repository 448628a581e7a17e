/* SPDX-License-Identifier: MIT */
#include "fuse/cache/cached_volumes.h"

#include "base/clock.h"
#include "base/number.h"
#include "fuse/nodeid.h"
#include "store/fleet.h"

enum {
    CACHED_US = 1000 * 1000,
    EXPIRED_US = CACHED_US + 100 * 1000, /* the kernel rounds a timeout up */
    SLOW_US = CACHED_US / 2,
};

/* ---- Which volume an inode is in ---- */

void cached_begin(struct request *r)
{
    struct notifier *n = &r->mount->cache.notifier;
    const uint32_t version = store_cached_version(r->mount->store);
    if (!(version || n->cache.had_volumes) || n->caches_names || r->replays ||
        nodeid_tree(r->nodeid))
        return;
    pthread_mutex_lock(&n->lock);
    const struct kernel_volume *v = kernel_cache_volume(&n->cache, r->nodeid);
    r->lacks_volume = v && v->version != version;
    r->cached_at = v && v->is_cached && !r->lacks_volume ? store_applied_index(r->mount->store) : 0;
    /* A walk that has waited for the node to catch up may outlast the second after a change. */
    struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    if (paths && clock_mono_us() > r->since_us + SLOW_US)
        paths->moved_us = clock_mono_us();
    pthread_mutex_unlock(&n->lock);
}

/* After an error the volume stays unknown, and nothing is cached. */
int cached_find_volume(const struct request *r, struct query_result *result)
{
    struct store_volume volume = {0};
    if (!r->lacks_volume || !S_ISDIR(result->attr.mode))
        return 0;
    struct kernel_volume found = {.version = store_cached_version(r->store)};
    const int status = store_volume_of(r->store, r->ino, &volume);
    found.id = volume.id;
    found.is_cached = volume.is_cached;
    if (status == 0 || status == -ENOENT)
        result->value = buf_copy(&found, sizeof(found));
    return status == -EAGAIN ? status : 0;
}

void cached_note_volume(const struct request *r)
{
    struct notifier *n = &r->mount->cache.notifier;
    struct kernel_volume found;
    if (!r->result.value)
        return;
    memcpy(&found, r->result.value->data, sizeof(found));
    pthread_mutex_lock(&n->lock);
    kernel_cache_set_volume(&n->cache, r->nodeid, found);
    pthread_mutex_unlock(&n->lock);
}

/* Outside cached volumes, a directory that is not new may be the root of one. */
void cached_inherit(const struct request *r, uint64_t nodeid, bool is_dir)
{
    struct notifier *n = &r->mount->cache.notifier;
    pthread_mutex_lock(&n->lock);
    const struct kernel_volume *v = kernel_cache_volume(&n->cache, r->nodeid);
    if (v && (v->is_cached ? r->cached_at != 0 : !is_dir || r->opcode == FUSE_MKDIR))
        kernel_cache_set_volume(&n->cache, nodeid, *v);
    pthread_mutex_unlock(&n->lock);
}

/* ---- Answers and changes ---- */

/* A name's removal since the query may have found no inode to mark as outdated. */
double cached_timeout(const struct request *r)
{
    struct notifier *n = &r->mount->cache.notifier;
    if (!r->cached_at)
        return 0;
    pthread_mutex_lock(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    const bool lasts = paths && (r->opcode == FUSE_GETATTR || paths->unnamed_index <= r->cached_at);
    pthread_mutex_unlock(&n->lock);
    const uint64_t age_us = clock_mono_us() - r->since_us;
    return lasts && age_us < CACHED_US ? (double)(CACHED_US - age_us) / 1e6 : 0;
}

static void outdate(struct kernel_cache *cache, const struct store_change *change, uint64_t ino,
                    uint32_t mode)
{
    struct kernel_paths *paths = kernel_cache_paths(cache, ino);
    if (paths && (S_ISLNK(mode) || (S_ISDIR(mode) && store_change_is_rename(change))))
        paths->moved_us = clock_mono_us();
    else if (paths)
        kernel_cache_volume(cache, ino)->outdated_us = clock_mono_us();
}

void cached_note_change(struct kernel_cache *cache, const struct store_change *change)
{
    const bool unnames = change->kind == STORE_CHANGE_UNLINK || store_change_is_rename(change);
    const bool writes = S_ISREG(change->attr.mode) && change->attr.version >= change->index;
    if (change->local || !(unnames || writes))
        return;
    outdate(cache, change, change->ino, change->attr.mode);
    outdate(cache, change, change->other, change->other_mode);
    struct kernel_paths *paths = kernel_cache_paths(cache, change->name.dir);
    paths = paths ? paths : kernel_cache_paths(cache, change->from.dir);
    if (paths && unnames)
        paths->unnamed_index = change->index;
}

/* Without a thread ID, a walk to another inode is not recognized: the program would get ESTALE. */
bool cached_may_mislead(const struct request *r)
{
    struct notifier *n = &r->mount->cache.notifier;
    if (!n->cache.had_volumes || !r->caller || r->replays)
        return false;
    pthread_mutex_lock(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    const struct kernel_volume *v = kernel_cache_volume(&n->cache, r->nodeid);
    const uint64_t changed_us =
        paths ? max_of(max_of(paths->moved_us, v->outdated_us), n->revocations.replaced_us) : 0;
    pthread_mutex_unlock(&n->lock);
    return changed_us && r->since_us < changed_us + EXPIRED_US;
}
