/* SPDX-License-Identifier: MIT */
#include "fuse/cache/permission_recheck.h"

#include <sys/stat.h>

#include "base/clock.h"
#include "base/stretch.h"
#include "base/thread.h"
#include "fuse/cache/layer.h"
#include "fuse/file/handle.h"
#include "fuse/nodeid.h"
#include "fuse/request/request.h"

enum { SET_ID_BITS = S_ISUID | S_ISGID };

/* NULL, without the lock, if the kernel does not know the inode. */
static struct kernel_permissions *lock_permissions(struct mount *m, uint64_t nodeid)
{
    debug_assert_thread("loop");
    pthread_mutex_lock(&m->cache->notifier.lock);
    struct kernel_permissions *p = kernel_cache_permissions(&m->cache->notifier.cache, nodeid);
    if (!p)
        pthread_mutex_unlock(&m->cache->notifier.lock);
    return p;
}

static void unlock_permissions(struct mount *m)
{
    pthread_mutex_unlock(&m->cache->notifier.lock);
}

static bool is_uncertain(const struct kernel_permissions *p)
{
    return p->older_modes || p->has_older_owner || p->is_unknown;
}

/* After a crash only the group is in doubt. */
static bool has_doubt(const struct kernel_permissions *p)
{
    return is_uncertain(p) || p->has_older_group;
}

static bool differs(const struct kernel_permissions *p, const struct store_attr *attr)
{
    return p->mode != attr->mode || p->uid != attr->uid || p->gid != attr->gid;
}

static void disturb(struct kernel_permissions *p)
{
    p->is_answered = false;
    p->disturbed_us = clock_mono_us();
}

/* A running program's descriptor only reads pages, which voids no answer. */
static bool is_open(struct mount *m, uint64_t nodeid)
{
    const struct inode *inode =
        inode_find(m, nodeid_is_local(nodeid) ? nodeid_ino(nodeid) : inode_resolve(m, nodeid));
    if (!inode)
        return false;
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode)
        if (h->opened && !handle_executes(h))
            return true;
    return false;
}

/* truncate(2) needs no descriptor. */
static bool has_running_setattr(struct mount *m, uint64_t nodeid)
{
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog)
        if (r->opcode == FUSE_SETATTR && r->nodeid == nodeid)
            return true;
    return false;
}

/* ---- What the kernel is given ---- */

/*
 * An answer that has waited may be older than the last one. If it brings a lost permission back,
 * the last mode is no longer known to be the file's. Counterexample: 666, chmod 600, a late 666.
 */
static void give(struct kernel_permissions *p, const struct store_attr *attr)
{
    if (p->mode && differs(p, attr)) {
        p->is_unknown = p->is_unknown || (attr->mode & p->older_modes & ~(unsigned)p->mode);
        p->older_modes |= p->mode != attr->mode ? p->mode : 0;
        p->has_older_owner = p->has_older_owner || p->uid != attr->uid || p->gid != attr->gid;
        p->is_answered = false;
    }
    if (p->mode && p->gid != attr->gid) {
        p->older_gid = p->has_older_group ? UINT32_MAX : p->gid;
        p->has_older_group = true;
        p->trusts_answer = false;
    }
    p->mode = (uint16_t)attr->mode;
    p->uid = attr->uid;
    p->gid = attr->gid;
    p->had_xattrs = p->had_xattrs || attr->has_xattrs;
}

static bool is_at_rest(struct mount *m, uint64_t nodeid, const struct kernel_permissions *p)
{
    return clock_mono_us() >= p->disturbed_us + stretched(REVOCATION_RECENT_US) &&
           !is_open(m, nodeid) && !has_running_setattr(m, nodeid);
}

static void answer(struct mount *m, uint64_t nodeid, struct kernel_permissions *p,
                   const struct store_attr *attr)
{
    give(p, attr);
    if (p->trusts_answer && is_at_rest(m, nodeid, p))
        p->has_older_group = p->trusts_answer = false;
}

void recheck_note_entry(struct mount *m, uint64_t nodeid, const struct store_attr *attr)
{
    struct kernel_permissions *p = lock_permissions(m, nodeid);
    if (!p)
        return;
    answer(m, nodeid, p, attr);
    unlock_permissions(m);
}

bool recheck_note_getattr(struct mount *m, uint64_t nodeid, const struct store_attr *attr)
{
    struct kernel_permissions *p = lock_permissions(m, nodeid);
    if (!p)
        return true;
    answer(m, nodeid, p, attr);
    if (has_doubt(p) && !p->is_answered)
        p->is_answered = !is_open(m, nodeid);
    const bool may_be_cached = !is_uncertain(p) || p->is_answered;
    unlock_permissions(m);
    return may_be_cached;
}

void recheck_note_wider_mode(struct mount *m, uint64_t nodeid, uint32_t mode)
{
    struct kernel_permissions *p = lock_permissions(m, nodeid);
    if (!p)
        return;
    p->older_modes |= (uint16_t)mode;
    disturb(p);
    unlock_permissions(m);
}

/* What the call itself sets is not uncertain: the kernel has it before the call returns. */
void recheck_note_setattr(struct mount *m, uint64_t nodeid, const struct store_attr *attr,
                          uint32_t set)
{
    struct kernel_permissions *p = lock_permissions(m, nodeid);
    if (!p)
        return;
    if (attr && !is_uncertain(p)) {
        const bool sets_mode = (set & COMMAND_SET_MODE) || (p->mode & ~SET_ID_BITS) == attr->mode;
        p->mode = sets_mode ? (uint16_t)attr->mode : p->mode;
        p->uid = set & COMMAND_SET_UID ? attr->uid : p->uid;
        p->gid = set & COMMAND_SET_GID ? attr->gid : p->gid;
    }
    if (attr) {
        give(p, attr);
        p->has_older_group = false; /* a chmod(2) waits for the inode's lock until then */
    }
    disturb(p);
    unlock_permissions(m);
}

void recheck_note_kept_group(struct mount *m, uint64_t nodeid, uint32_t gid)
{
    struct kernel_permissions *p = lock_permissions(m, nodeid);
    if (!p)
        return;
    p->has_older_group = p->has_older_group && p->gid != gid;
    unlock_permissions(m);
}

void recheck_note_unreachable(struct mount *m, uint64_t nodeid)
{
    struct kernel_permissions *p = lock_permissions(m, nodeid);
    if (!p)
        return;
    p->trusts_answer = true;
    unlock_permissions(m);
}

/* ---- What else disturbs ---- */

void recheck_note_release(struct mount *m, uint64_t nodeid)
{
    struct kernel_permissions *p = lock_permissions(m, nodeid);
    if (!p)
        return;
    if (!p->is_answered)
        disturb(p);
    unlock_permissions(m);
}

/*
 * With other permissions, an older answer may still be on its way, and void a newer one. A remote
 * change makes them uncertain at once: the kernel may pass a request by what it has cached.
 */
void recheck_note_change(struct mount *m, const struct store_change *change)
{
    debug_assert_locked(&m->cache->notifier.lock);
    struct kernel_cache *cache = &m->cache->notifier.cache;
    struct kernel_permissions *p = kernel_cache_permissions(cache, change->ino);
    const bool voids_answers = notify_is_cached_locked(&m->cache->notifier, change->ino) ||
                               change->ino == STORE_ROOT_INO ||
                               (change->local && !S_ISDIR(change->attr.mode));
    if (p && (voids_answers || differs(p, &change->attr)))
        disturb(p);
    if (p && !change->local && change->attr.ino)
        give(p, &change->attr);
    p = kernel_cache_permissions(cache, NODEID_LOCAL | change->ino);
    if (p && differs(p, &change->attr))
        disturb(p);
}

/* ---- Asking ---- */

/* A snapshot reports no changes, but counts as a revocation. */
static bool must_have_taken(struct mount *m, uint64_t nodeid, const struct kernel_permissions *p)
{
    const struct revocations *revocations = &m->cache->notifier.revocations;
    return p->is_answered && revocations->invalidated == revocations->made &&
           clock_mono_us() >= revocations->invalidated_us + REVOCATION_RECENT_US &&
           is_at_rest(m, nodeid, p);
}

/* Even a narrower mode can grant more than an ACL: without group bits, the kernel ignores that. */
static bool may_grant_more(const struct kernel_permissions *p, unsigned want)
{
    const unsigned lost_bits = p->older_modes & ~(unsigned)p->mode;
    return p->has_older_owner || p->is_unknown || (lost_bits & want * 0111) ||
           (p->older_modes && p->had_xattrs);
}

bool recheck_is_due(const struct request *r, uint64_t nodeid, unsigned want)
{
    struct mount *m = r->mount;
    struct kernel_permissions *p = r->replays ? NULL : lock_permissions(m, nodeid);
    if (!p)
        return false;
    if (has_doubt(p) && must_have_taken(m, nodeid, p)) {
        p->older_modes = 0;
        p->has_older_owner = p->has_older_group = p->is_unknown = false;
    }
    const bool is_due = may_grant_more(p, want);
    unlock_permissions(m);
    return is_due;
}

/* A snapshot reports no changes, so only the result may show a new group. */
bool recheck_doubts_group(const struct request *r, const struct store_attr *attr, bool has_sgid)
{
    const struct kernel_permissions *p = r->replays ? NULL : lock_permissions(r->mount, r->nodeid);
    if (!p)
        return false;
    const struct fuse_ctx *caller = fuse_req_ctx(r->fuse);
    const bool is_new = attr && p->mode && p->gid != attr->gid;
    const bool may_have_stripped =
        (p->has_older_group && p->older_gid != caller->gid) || (is_new && p->gid != caller->gid);
    const bool may_have_passed = (p->has_older_group || is_new) && caller->uid != 0;
    unlock_permissions(r->mount);
    return has_sgid ? may_have_passed : may_have_stripped;
}

/* A program cannot be open for writing, so one answer while it is closed will do. */
bool recheck_has_old_set_id(struct mount *m, uint64_t nodeid)
{
    const struct kernel_permissions *p = m->has_set_ids ? lock_permissions(m, nodeid) : NULL;
    if (!p)
        return false;
    const unsigned old_bits =
        p->has_older_owner ? p->older_modes | p->mode : p->older_modes & ~(unsigned)p->mode;
    const bool has_old = (old_bits & SET_ID_BITS) && !p->is_answered;
    unlock_permissions(m);
    return has_old;
}
