/* SPDX-License-Identifier: MIT */
#include "fuse/fence/fenced_handles.h"

#include "base/array.h"
#include "fuse/caller/process.h"
#include "fuse/fence/handle_users.h"
#include "fuse/fence/passed_descriptors.h"
#include "fuse/fence/process_scan.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"

static enum standing judge_changes(const struct survey *s, const struct handle *h)
{
    const struct scanned_process *opener = process_scan_find(s->scan, handle_opener(h));
    const enum standing seen = handle_users_worst(s, h, handle_may_be_mapped(h));
    const bool is_unknown =
        handle_users_is_orphaned(s, h) ? s->has_missing_holder : !opener || opener->is_hidden;
    if (seen == FENCED || (is_unknown && h->inode->paged))
        return FENCED;
    /* A holder that has exited may have left its changes behind. */
    if (is_unknown || (handle_users_is_orphaned(s, h) && s->has_closed_sessions &&
                       !handle_users_is_shown_by_stranger(s, h, NULL)))
        return SUSPECT;
    return seen;
}

static void fence_changes(const struct survey *s, struct handle *h)
{
    const enum standing standing = judge_changes(s, h);
    if (standing != STRANGER)
        resend_rules_refuse_file(h->inode);
    if (standing == SUSPECT)
        resend_rules_purge_pages(h);
    if (standing == FENCED) {
        h->fenced = true;
        handle_record(h);
    }
}

/* Processes in other PID namespaces cannot be told apart, and count as one. */
static bool is_held_by_fenced(const struct survey *s, const struct lock_owner *o)
{
    if (!s->scan->is_known || (s->has_unseen_holder && !o->handle->opener))
        return true;
    return standing_of(process_scan_find(s->scan, o->holders.locker)) == FENCED ||
           ((o->whole || !process_id(o->holders.locker)) &&
            handle_users_worst(s, o->handle, false) == FENCED);
}

/* Whether there were any. */
static bool lose_other_locks(const struct survey *s)
{
    bool any = false;
    list_for_each_entry (struct handle, h, &s->mount->files.handles, of_mount)
        for (const struct lock_owner *o = h->inode->locks; o; o = o->next)
            if (o->handle == h && o->replicated && !h->lost && is_held_by_fenced(s, o)) {
                held_locks_lose_file(h->inode);
                any = true;
            }
    return any;
}

static struct survey begin(struct mount *m, const struct process_scan *scan)
{
    struct survey s = {.mount = m,
                       .scan = scan,
                       .suspects = handle_users_list_suspects(scan),
                       .has_missing_holder = !scan->is_known,
                       .has_closed_sessions = resend_rules_has_any_session(m)};
    list_for_each_entry (const struct handle, h, &m->files.lost, of_lost) {
        const struct scanned_process *opener = process_scan_find(scan, handle_opener(h));
        const bool is_unlisted =
            !opener && h->opener && !handle_users_is_orphaned(&s, h); /* hidepid= */
        s.has_unseen_holder |= !h->opener;
        s.has_missing_holder |=
            is_unlisted || (h->opener && !scan->shows_all_mappings && handle_reads(h) &&
                            !process_scan_accounts_for(scan, h));
        if (is_unlisted)
            resend_rules_refuse_all(m);
    }
    if (!scan->is_known)
        resend_rules_refuse_all(m);
    return s;
}

static void on_scan(struct mount *m, const struct process_scan *scan)
{
    struct survey s = begin(m, scan);
    list_for_each_entry (struct handle, h, &m->files.handles, of_mount)
        if (handle_may_be_mapped(h) || h->deferred)
            fence_changes(&s, h);
    resend_rules_refuse_processes(m, scan);
    fenced_processes_note_all(m, scan);
    passed_descriptors_note_users(m, scan);
    if (m->fencing.fence.spreads && lose_other_locks(&s)) {
        fenced_handles_find(m);
        held_locks_release_lost(m);
    }
    array_free(&s.suspects);
    fence_end_scan(m);
}

void fenced_handles_find(struct mount *m)
{
    m->fencing.fence.expects_loss = true;
    fence_begin_scan(m);
    process_scan_start(m, on_scan);
}
