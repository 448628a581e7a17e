/* SPDX-License-Identifier: MIT */
#include "fuse/fence/loss_survey.h"

#include "base/array.h"
#include "fuse/caller/process.h"
#include "fuse/fence/passed_descriptors.h"
#include "fuse/fence/process_scan.h"
#include "fuse/fence/standing.h"
#include "fuse/file/handle.h"
#include "fuse/lock/lock_owner.h"

static enum standing judge_changes(const struct survey *s, const struct handle *h)
{
    const struct scanned_process *opener = process_scan_find(s->census, handle_opener(h));
    const enum standing seen = standing_of_users(s, h, handle_may_be_mapped(h));
    const bool is_unknown =
        standing_is_orphaned(s, h) ? s->has_missing_holder : !opener || opener->is_hidden;
    if (seen == FENCED || (is_unknown && h->inode->paged))
        return FENCED;
    /* A holder that has exited may have left its changes behind. */
    if (is_unknown || (standing_is_orphaned(s, h) && s->has_closed_sessions &&
                       !standing_is_shown_by_stranger(s, h, NULL)))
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
    if (!s->census->is_known || (s->has_unseen_holder && !o->handle->opener))
        return true;
    return standing_of(process_scan_find(s->census, o->holders.locker)) == FENCED ||
           ((o->whole || !process_id(o->holders.locker)) &&
            standing_of_users(s, o->handle, false) == FENCED);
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

static struct survey begin(struct mount *m, const struct process_scan *census)
{
    struct survey s = {.mount = m,
                       .census = census,
                       .suspects = standing_list_suspects(census),
                       .has_missing_holder = !census->is_known,
                       .has_closed_sessions = resend_rules_has_any_session(m)};
    list_for_each_entry (const struct handle, h, &m->files.lost, of_lost) {
        const struct scanned_process *opener = process_scan_find(census, handle_opener(h));
        const bool is_unlisted =
            !opener && h->opener && !standing_is_orphaned(&s, h); /* hidepid= */
        s.has_unseen_holder |= !h->opener;
        s.has_missing_holder |=
            is_unlisted || (h->opener && !census->shows_all_mappings && handle_reads(h) &&
                            !process_scan_accounts_for(census, h));
        if (is_unlisted)
            resend_rules_refuse_all(m);
    }
    if (!census->is_known)
        resend_rules_refuse_all(m);
    return s;
}

static void on_census(struct mount *m, const struct process_scan *census)
{
    struct survey s = begin(m, census);
    list_for_each_entry (struct handle, h, &m->files.handles, of_mount)
        if (handle_may_be_mapped(h) || h->deferred)
            fence_changes(&s, h);
    resend_rules_refuse_processes(m, census);
    fenced_processes_note_all(m, census);
    passed_descriptors_note_users(m, census);
    if (m->fencing.fence.spreads && lose_other_locks(&s)) {
        loss_survey_start(m);
        held_locks_release_lost(m);
    }
    array_free(&s.suspects);
    fence_end_survey(m);
}

void loss_survey_start(struct mount *m)
{
    m->fencing.fence.expects_loss = true;
    fence_begin_survey(m);
    process_scan_start(m, on_census);
}
