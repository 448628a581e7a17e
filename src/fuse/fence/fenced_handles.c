/* SPDX-License-Identifier: MIT */
#include "fuse/fence/fenced_handles.h"

#include "fuse/fence/handle_users.h"
#include "fuse/fence/layer.h"
#include "fuse/fence/passed_descriptors.h"
#include "fuse/fence/scan_passes.h"
#include "fuse/fence/second_inode.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/lock/lock_owner.h"

static enum standing judge_changes(const struct handle_users *u, const struct handle *h)
{
    if (!h->opener && fence_has_foreign_holder(h->mount))
        return FENCED;
    const enum answer is_fenced = handle_users_are_fenced(u, h);
    if (is_fenced != ANSWER_NO)
        return is_fenced == ANSWER_YES || h->inode->paged ? FENCED : SUSPECT;
    /* A holder that has exited may have left its changes behind. */
    if (resend_rules_has_any_session(h->mount) && handle_users_is_abandoned(u, h))
        return SUSPECT;
    return handle_users_worst(u, h, handle_may_be_mapped(h));
}

/* Its lock has not been taken, so its pages cannot overwrite a successor's work. */
static bool is_kept_shared_memory(const struct handle *h)
{
    return lock_owner_through(h) && !h->fence.lost && !deferred_is_pending(&h->rewrite) &&
           second_inode_is_shared_memory(h->inode);
}

static void fence_changes(const struct handle_users *u, struct handle *h)
{
    const enum standing standing = judge_changes(u, h);
    if (standing == SUSPECT && is_kept_shared_memory(h))
        return;
    if (standing != STRANGER)
        resend_rules_refuse_file(h->inode);
    if (standing == SUSPECT)
        resend_rules_purge_pages(h);
    if (standing == FENCED) {
        h->fence.fenced = true;
        handle_record(h);
    }
}

static bool is_held_by_fenced(const struct handle_users *u, const struct lock_owner *o)
{
    const pid_t locker = o->holders.locker;
    return !u->scan->is_known || standing_of(process_scan_find(u->scan, locker)) == FENCED ||
           ((o->whole || !process_table_id(u->scan->threads, locker)) &&
            handle_users_worst(u, o->handle, false) == FENCED);
}

void fenced_handles_lose_file(struct inode *inode)
{
    list_for_each_entry (struct handle, h, &inode->handles, of_inode) {
        if (!h->fence.lost && (lock_is_doubted(&h->lock) || lock_owner_through(h))) {
            fence_lose(h);
            lock_owner_record(h);
        }
    }
}

/* Whether there were any. Processes in other PID namespaces count as one. */
static bool lose_other_locks(struct mount *m, const struct handle_users *u)
{
    const bool has_foreign_holder = fence_has_foreign_holder(m);
    bool any = false;
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount)
        for (const struct lock_owner *o = lock_first_owner(&h->inode->lock); o; o = o->next)
            if (o->handle == h && o->replicated && !h->fence.lost &&
                ((has_foreign_holder && !h->opener) || is_held_by_fenced(u, o))) {
                fenced_handles_lose_file(h->inode);
                any = true;
            }
    return any;
}

static void on_scan(struct mount *m, const struct process_scan *scan)
{
    struct handle_users users = handle_users_begin(scan, &m->fencing->lost);
    if (!scan->is_known || users.has_unlisted_holder)
        resend_rules_refuse_all(m);
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount)
        if (handle_may_be_mapped(h) || deferred_is_pending(&h->rewrite))
            fence_changes(&users, h);
    resend_rules_refuse_processes(m, scan);
    fenced_processes_note_all(m, scan);
    passed_descriptors_note_users(m, scan);
    if (m->fencing->fence.spreads && lose_other_locks(m, &users)) {
        fenced_handles_find(m);
        held_locks_release_lost(m);
    }
    handle_users_end(&users);
    fence_end_scan(m);
}

void fenced_handles_find(struct mount *m)
{
    m->fencing->fence.expects_loss = true;
    fence_begin_scan(m);
    scan_passes_start(m, on_scan);
}
