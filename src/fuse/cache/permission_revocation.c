/* SPDX-License-Identifier: MIT */
#include "fuse/cache/permission_revocation.h"

#include <errno.h>

#include "base/clock.h"
#include "base/thread.h"
#include "fuse/cache/cached_volumes.h"
#include "fuse/cache/layer.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/cache/rename_source.h"
#include "fuse/caller/credentials.h"
#include "fuse/file/handle.h"
#include "fuse/nodeid.h"
#include "fuse/request/request.h"
#include "store/apply/permit.h"
#include "store/predict/overlay.h"

/* The stages of a record in mount->requests->rewalks, above its index. With none, ESTALE was
 * replied. */
#define REWALK_FOUND  (UINT64_C(1) << 62) /* a LOOKUP has found the inode since */
#define REWALK_OPENED (UINT64_C(1) << 63) /* and it was opened */

/* ---- Counting (any thread) ---- */

static void revoke_access(struct mount *m, uint64_t ino, uint64_t index)
{
    debug_assert_locked(&m->cache->notifier.lock);
    struct notifier *n = &m->cache->notifier;
    struct kernel_paths *paths = kernel_cache_paths(&n->cache, ino);
    if (paths)
        paths->closed_us = clock_mono_us();
    n->revocations.made += n->caches_names;
    kernel_cache_permissions(&n->cache, ino)->revoked_index = index;
    n->revocations.after_index = store_applied_index(m->store);
    notify_take_back_attributes(m, ino);
}

static bool grants_everybody(const struct store_attr *attr, unsigned want)
{
    return !attr->has_xattrs && (attr->mode & want * 0111) == want * 0111;
}

/* A later buffered change may have opened it already, as after the mkdir of rsync, tar and cp. */
static bool leaves_closed(struct mount *m, const struct store_change *change)
{
    struct store_attr latest = change->attr;
    if (change->buffered)
        overlay_number(m->store, change->ino, &latest);
    return !grants_everybody(&change->attr, PERMIT_EXECUTE) &&
           !grants_everybody(&latest, PERMIT_EXECUTE);
}

static void note_new_permissions(struct mount *m, const struct store_change *change)
{
    struct kernel_cache *cache = &m->cache->notifier.cache;
    struct kernel_permissions *p = kernel_cache_permissions(cache, change->ino);
    p->revoked_index = change->index;
    p->is_unknown = p->is_unknown || (!change->local && p->had_xattrs);
    if (S_ISDIR(change->attr.mode) && leaves_closed(m, change)) {
        revoke_access(m, change->ino, change->index);
        return;
    }
    notify_take_back_attributes(m, change->ino);
    kernel_cache_set_access(cache, change->ino, &change->attr); /* the next is compared with it */
}

/* A directory that has moved may be beneath one that forbids access. */
static void note_move(struct mount *m, const struct store_change *change)
{
    struct kernel_cache *cache = &m->cache->notifier.cache;
    if (store_change_is_rename(change) && kernel_cache_has_dir_access(cache, change->ino))
        revoke_access(m, change->ino, change->index);
    if (change->kind == STORE_CHANGE_EXCHANGE && kernel_cache_has_dir_access(cache, change->other))
        revoke_access(m, change->other, change->index);
}

void revocation_note_changes(struct mount *m, const struct store_change *items, uint32_t count)
{
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    n->applying_us = clock_mono_us();
    for (const struct store_change *change = items; change < items + count; change++) {
        if (store_change_is_of_inode(change))
            recheck_note_change(m, change);
        if (store_change_is_of_inode(change) && notify_is_cached_locked(n, change->ino) &&
            kernel_cache_is_outdated(&n->cache, change))
            note_new_permissions(m, change);
        rename_source_note_change(&n->cache, change);
        if (n->caches_names)
            note_move(m, change);
        else
            cached_note_change(&n->cache, change);
    }
    pthread_mutex_unlock(&n->lock);
}

static bool is_recent_time(uint64_t time_us)
{
    return time_us && clock_mono_us() < time_us + REVOCATION_RECENT_US;
}

/* Whether a request may have taken a path that is closed by now. Any thread. */
static bool is_recent(const struct request *request, uint64_t nodeid)
{
    struct notifier *n = &request->mount->cache->notifier;
    const struct revocations *r = &n->revocations;
    pthread_mutex_lock(&n->lock);
    const struct kernel_paths *paths = kernel_cache_paths(&n->cache, nodeid);
    bool recent = paths && request->since_us < paths->closed_us + REVOCATION_RECENT_US;
    if (n->caches_names)
        recent = r->invalidated < r->made || is_recent_time(r->invalidated_us) ||
                 is_recent_time(r->trespass_us);
    pthread_mutex_unlock(&n->lock);
    return recent;
}

/* Whether the inode has got new permissions after this index. */
static bool has_new_permissions(struct mount *m, uint64_t nodeid, uint64_t index)
{
    pthread_mutex_lock(&m->cache->notifier.lock);
    const struct kernel_permissions *p =
        kernel_cache_permissions(&m->cache->notifier.cache, nodeid);
    const bool has_new = p && p->revoked_index > index;
    pthread_mutex_unlock(&m->cache->notifier.lock);
    return has_new;
}

static uint64_t made_until_now(struct mount *m)
{
    pthread_mutex_lock(&m->cache->notifier.lock);
    uint64_t made = m->cache->notifier.revocations.made;
    pthread_mutex_unlock(&m->cache->notifier.lock);
    return made;
}

/* ---- LOOKUP, GETATTR ---- */

enum {
    LOOKUP_FORBIDDEN = 1 << 0, /* the caller may not have come here */
    LOOKUP_DEAD_END = 1 << 1,  /* the caller may go no further */
};

static int check_access(const struct request *r, const struct store_attr *attr, unsigned want)
{
    if (r->replays) /* it changes and reads nothing */
        return 0;
    return (r->caching.rechecks ? caller_recheck : caller_access)(r->fuse, r->store, attr, want);
}

static int check_directory(const struct request *r, struct query_result *result)
{
    struct store_attr dir;
    int status = store_getattr(r->store, nodeid_ino(r->nodeid), &dir);
    if (status == 0)
        status = check_access(r, &dir, PERMIT_EXECUTE);
    result->number |= status == -EACCES ? LOOKUP_FORBIDDEN : 0;
    return status == -EAGAIN ? status : 0;
}

int revocation_check_lookup(const struct request *r, struct query_result *result)
{
    int status =
        r->nodeid == STORE_ROOT_INO || r->caching.rechecks ? check_directory(r, result) : 0;
    if (status || !S_ISDIR(result->attr.mode) || !is_recent(r, result->attr.ino))
        return status;
    status = caller_access(r->fuse, r->store, &result->attr, PERMIT_EXECUTE);
    result->number |= status == -EACCES ? LOOKUP_DEAD_END : 0;
    return status == -EAGAIN ? status : 0;
}

static uint64_t walker_to(const struct request *r, uint64_t nodeid)
{
    return r->caller ? (uint64_t)r->caller : request_user_walker(r, nodeid);
}

static void note_rewalk(const struct request *r)
{
    uint64_t walker = request_user_walker(r, r->result.attr.ino);
    uint64_t rewalk = last_walk_take(&r->mount->requests->rewalks, walker);
    if (rewalk)
        last_walk_note(&r->mount->requests->rewalks, walker, rewalk | REWALK_FOUND);
}

/*
 * The record in mount->requests->looked of a repeated walk that has missed this name. It has
 * MISS_SEARCHED once the directory was checked again, as O_CREAT does before its last LOOKUP.
 */
#define MISS_SEARCHED UINT64_C(1)

static uint64_t miss_of(const struct request *r)
{
    const uint64_t hash = kernel_name_hash((struct kernel_name){r->nodeid, r->name});
    return (hash & ~MISS_SEARCHED) | NODEID_SPECIAL;
}

static bool follows_miss(const struct request *r, uint64_t record)
{
    return nodeid_is_own(record) && record == miss_of(r);
}

/* A repeated walk ends here, and must not vouch for another inode. False: none was running. */
static bool end_walk(const struct request *r)
{
    const uint64_t retried = last_walk_take(&r->mount->requests->retried, r->caller);
    const bool runs = retried && !(retried & REQUEST_ONLY_ITSELF);
    if (runs || retried == (r->nodeid | REQUEST_ONLY_ITSELF))
        last_walk_note(&r->mount->requests->retried, r->caller, r->nodeid | REQUEST_ONLY_ITSELF);
    return runs;
}

/*
 * If the name was cached, the kernel looks it up once more, and may find it then. Meanwhile another
 * thread may have cached it again, so any number of misses can follow each other.
 */
void revocation_found_nothing(struct request *r)
{
    const bool caches_names = r->caching.cached_at || r->mount->cache->notifier.caches_names;
    if (caches_names && (end_walk(r) || follows_miss(r, r->just_looked)))
        last_walk_note(&r->mount->requests->looked, r->caller, miss_of(r));
}

/* A later call may have asked, so a file ends the walk. In a cached volume its GETATTR does. */
static void resume_walk(const struct request *r)
{
    const bool ends = !r->caching.cached_at && S_ISREG(r->result.attr.mode);
    last_walk_note(&r->mount->requests->retried, r->caller,
                   r->result.attr.ino | (ends ? REQUEST_ONLY_ITSELF : 0));
}

void revocation_looked_up(struct request *r)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    if (follows_miss(r, r->just_looked & ~MISS_SEARCHED))
        resume_walk(r);
    if (!r->caller && !(r->result.number & LOOKUP_FORBIDDEN))
        note_rewalk(r);
    last_walk_note(&m->requests->looked, r->caller, r->result.attr.ino);
    if (r->result.number & LOOKUP_FORBIDDEN)
        last_walk_note(&m->requests->refused, walker_to(r, r->result.attr.ino), r->result.attr.ino);
    else /* no GETATTR may have followed an earlier one */
        (void)last_walk_take(&m->requests->refused, walker_to(r, r->result.attr.ino));
    if ((r->result.number & LOOKUP_DEAD_END) &&
        last_walk_take(&m->requests->retried, request_walker(r)))
        last_walk_note(&m->requests->retried, request_walker(r),
                       r->result.attr.ino | REQUEST_ONLY_ITSELF);
}

bool revocation_refuses(struct request *r)
{
    return last_walk_take(&r->mount->requests->refused, walker_to(r, r->nodeid)) == r->nodeid;
}

/*
 * If the kernel discards a directory's attributes, the walk goes on through cached names, and no
 * LOOKUP can be rechecked. So its open must walk again. An ACL that is not in memory counts as
 * refusing: the path to .status must not wait for the disk.
 */
static void note_trespass(struct request *r)
{
    struct notifier *n = &r->mount->cache->notifier;
    const int status = recheck_is_due(r, r->nodeid, PERMIT_EXECUTE)
                           ? caller_recheck(r->fuse, r->store, &r->result.attr, PERMIT_EXECUTE)
                           : 0;
    if (status == 0)
        return;
    if (r->caching.cached_at && status == -EACCES)
        end_walk(r);
    pthread_mutex_lock(&n->lock);
    n->revocations.trespass_us = clock_mono_us();
    struct kernel_paths *paths = kernel_cache_paths(&n->cache, r->nodeid);
    if (paths)
        paths->closed_us = n->revocations.trespass_us;
    pthread_mutex_unlock(&n->lock);
}

void revocation_begin_getattr(struct request *r)
{
    last_walk_note(&r->mount->requests->looked, r->caller,
                   nodeid_is_own(r->just_looked) ? r->just_looked | MISS_SEARCHED : r->nodeid);
}

bool revocation_check_getattr(struct request *r)
{
    debug_assert_thread("loop");
    struct mount *m = r->mount;
    if (!notify_is_cached(m, r->nodeid) || nodeid_is_local(r->nodeid))
        return true;
    if (S_ISDIR(r->result.attr.mode))
        note_trespass(r);
    else if (r->caching.cached_at) /* the kernel asks before it refuses (fuse_permission) */
        end_walk(r);
    else if (r->result.attr.nlink == 0 && r->just_looked != r->nodeid)
        (void)last_walk_take(&m->requests->looked,
                             r->caller); /* an outdated name may have led here */
    return !has_new_permissions(m, r->nodeid, store_applied_index(m->store));
}

/* ---- OPEN, OPENDIR, READ ---- */

/* The kernel keeps the root's attributes in any mode. */
int revocation_check_open(const struct request *r, const struct store_attr *attr, unsigned want)
{
    const bool checks =
        r->caching.rechecks || r->nodeid == STORE_ROOT_INO || is_recent(r, r->nodeid);
    return checks ? check_access(r, attr, want) : 0;
}

/* Whether a revocation may have come after the replica was at this index. */
static bool is_revoked_since(struct mount *m, uint64_t index)
{
    struct notifier *n = &m->cache->notifier;
    pthread_mutex_lock(&n->lock);
    bool revoked = n->revocations.after_index >= index;
    pthread_mutex_unlock(&n->lock);
    return revoked;
}

/* Whether one since then may concern the path to the request's file. */
static bool is_path_revoked_since(const struct request *r, uint64_t index)
{
    struct notifier *n = &r->mount->cache->notifier;
    pthread_mutex_lock(&n->lock);
    const bool revoked = n->revocations.replaced_index >= index ||
                         kernel_cache_is_revoked_above(&n->cache, r->nodeid, index);
    pthread_mutex_unlock(&n->lock);
    return revoked;
}

/* The index at which the rewalk began that checks an unidentified caller's open; or 0. */
static uint64_t use_rewalk(const struct request *r)
{
    uint64_t walker = r->caller ? 0 : request_user_walker(r, r->nodeid);
    uint64_t rewalk = last_walk_take(&r->mount->requests->rewalks, walker);
    uint64_t index = rewalk & ~(REWALK_FOUND | REWALK_OPENED);
    bool counts =
        (rewalk & REWALK_FOUND) && !((rewalk & REWALK_OPENED) && is_revoked_since(r->mount, index));
    if (rewalk)
        last_walk_note(&r->mount->requests->rewalks, walker,
                       counts ? rewalk | REWALK_OPENED : rewalk);
    return counts ? index : 0;
}

static bool ends_repeated_walk(const struct request *r, uint64_t retried)
{
    return retried && (retried == r->nodeid || r->just_looked == r->nodeid);
}

/* The kernel can end a walk without a request, as with EISDIR. Its record then stays. */
bool revocation_has_walked_again(const struct request *r)
{
    if (r->caller && r->mount->cache->notifier.caches_names)
        return ends_repeated_walk(r, r->stale);
    return r->stale;
}

bool revocation_is_unchecked(struct request *r, uint64_t retried)
{
    debug_assert_thread("loop");
    r->caching.rewalked_at = use_rewalk(r);
    const bool checked = r->caching.rewalked_at || ends_repeated_walk(r, retried);
    const bool caches_names = r->mount->cache->notifier.caches_names;
    return !checked && !nodeid_is_local(r->nodeid) &&
           (caches_names ? is_recent(r, r->nodeid) : r->caching.is_misled);
}

/* A revocation that is only about to be visible has not been seen by any check of this OPEN. */
void revocation_begin_open(struct request *r)
{
    struct notifier *n = &r->mount->cache->notifier;
    r->handle->cache.admission.index = store_applied_index(r->mount->store);
    pthread_mutex_lock(&n->lock);
    r->handle->cache.admission.revocations = n->revocations.queued;
    pthread_mutex_unlock(&n->lock);
}

int revocation_opened(struct request *r)
{
    debug_assert_thread("loop");
    struct admission *a = &r->handle->cache.admission;
    uint64_t retried_at = last_walk_take(&r->mount->requests->retried_at, request_walker(r));
    retried_at = r->caching.rewalked_at ? r->caching.rewalked_at : r->stale ? retried_at : 0;
    r->handle->opened_version = r->result.attr.version;
    r->handle->opened_ctime_ns = r->result.attr.ctime_ns;
    if (!r->mount->cache->notifier.caches_names || fuse_req_ctx(r->fuse)->uid == r->result.attr.uid)
        return 0;
    a->at_us = clock_mono_us();
    if (!retried_at || !is_revoked_since(r->mount, retried_at) ||
        !is_path_revoked_since(r, retried_at))
        return 0;
    a->revocations = 0; /* for READ, the revocation has come after this open */
    a->index = retried_at;
    bool shows_newer = handle_reads(r->handle) && r->handle->opened_version > retried_at;
    return shows_newer && !caller_is_root_with(r->fuse, CAP_DAC_OVERRIDE) ? -ESTALE : 0;
}

static bool may_have_lost_access(const struct request *r)
{
    const struct admission *a = &r->handle->cache.admission;
    return (made_until_now(r->mount) != a->revocations && is_path_revoked_since(r, a->index)) ||
           (has_new_permissions(r->mount, r->nodeid, a->index) &&
            !grants_everybody(&r->result.attr, PERMIT_READ));
}

void revocation_check_read(struct request *r)
{
    debug_assert_thread("loop");
    struct admission *a = &r->handle->cache.admission;
    if (r->status < 0 || a->at_us == 0)
        return;
    if (r->result.attr.version != r->handle->opened_version && is_recent_time(a->at_us) &&
        may_have_lost_access(r) && !caller_is_root_with(r->fuse, CAP_DAC_OVERRIDE))
        r->status = -ESTALE;
    else
        a->at_us = 0;
}

void revocation_save_handle(const struct handle *handle, struct handover_handle *record)
{
    record->admitted_us = handle->cache.admission.at_us;
    record->admitted_revocations = handle->cache.admission.revocations;
    record->admitted_index = handle->cache.admission.index;
}

void revocation_restore_handle(struct handle *handle, const struct handover_handle *record)
{
    handle->cache.admission = (struct admission){.at_us = record->admitted_us,
                                                 .revocations = record->admitted_revocations,
                                                 .index = record->admitted_index};
}
