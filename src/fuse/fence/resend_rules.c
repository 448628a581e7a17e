/* SPDX-License-Identifier: MIT */
#include "fuse/fence/resend_rules.h"

#include <unistd.h>

#include "base/memory.h"
#include "fuse/cache/notify.h"
#include "fuse/caller/process.h"
#include "fuse/fence/layer.h"
#include "fuse/fence/process_scan.h"
#include "fuse/file/handle.h"
#include "fuse/pages/flusher.h"

struct close {
    uint64_t ino;
    pid_t session;
};

struct suspect {
    struct map_link link; /* by process id; a later process with that id has later marks */
    uint64_t mark;
};

void resend_rules_init(struct resend_rules *rules)
{
    *rules = (struct resend_rules){.mark = RESEND_FIRST_MARK};
    map_init(&rules->processes);
}

static void forget(struct resend_rules *rules, struct map_link *link)
{
    map_remove(&rules->processes, link);
    memory_free(map_entry(link, struct suspect, link));
}

void resend_rules_free(struct resend_rules *rules)
{
    map_for_each (link, &rules->processes)
        forget(rules, link);
    map_close(&rules->processes);
    array_free(&rules->closes);
    array_free(&rules->sessions);
}

void resend_rules_refuse_all(struct mount *m)
{
    m->fencing->resend_rules.all_mark = m->fencing->resend_rules.mark - 1;
}

void resend_rules_refuse_file(struct inode *inode)
{
    inode->fence.suspect_mark = inode->mount->fencing->resend_rules.mark - 1;
}

static void add_process(struct resend_rules *rules, pid_t process)
{
    struct suspect *s =
        map_entry(map_find(&rules->processes, (uint64_t)process), struct suspect, link);
    if (!s) {
        s = memory_alloc(sizeof(*s));
        map_insert(&rules->processes, (uint64_t)process, &s->link);
    }
    s->mark = rules->mark - 1;
}

void resend_rules_refuse_processes(struct mount *m, const struct process_scan *scan)
{
    struct resend_rules *rules = &m->fencing->resend_rules;
    map_for_each (link, &rules->processes)
        if (process_has_exited((pid_t)link->key))
            forget(rules, link);
    for (size_t i = 0; i < scan->count; i++)
        if (scan->processes[i].is_suspect)
            add_process(rules, scan->processes[i].id);
}

/* ---- Purges ---- */

struct purge {
    struct inode *inode; /* a reference */
    uint64_t nodeid;
    struct flusher_wait writes;
};

static void end_purge(struct flusher_wait *wait)
{
    struct purge *purge = map_entry(wait, struct purge, writes);
    struct mount *m = purge->inode->mount;
    purge->inode->fence.purges--;
    m->fencing->resend_rules.purges--;
    inode_put(purge->inode);
    memory_free(purge);
    mount_ran(m);
}

static void on_pages_dropped(void *ctx)
{
    struct purge *purge = ctx;
    flusher_await(purge->inode->mount, &purge->writes, purge->nodeid, end_purge);
}

/* No unlock of another file writes shared memory back (pages/mappings.h). */
void resend_rules_purge_pages(const struct handle *handle)
{
    struct mount *m = handle->mount;
    if (!handle_may_be_mapped(handle) || !handle->inode->paged || handle->inode->shared_memory)
        return;
    struct purge *purge = memory_alloc(sizeof(*purge));
    *purge =
        (struct purge){.inode = inode_get(m, handle->inode->link.key), .nodeid = handle->nodeid};
    purge->inode->fence.purges++;
    m->fencing->resend_rules.purges++;
    m->running++;
    notify_drop_pages(m, purge->nodeid, on_pages_dropped, purge);
}

/* ---- Sessions ---- */

bool resend_rules_has_session(const struct mount *m, pid_t session)
{
    const pid_t *all = (const void *)m->fencing->resend_rules.sessions.data;
    for (size_t i = 0; i < m->fencing->resend_rules.sessions.bytes / sizeof(*all); i++)
        if (all[i] == session)
            return true;
    return false;
}

bool resend_rules_has_any_session(const struct mount *m)
{
    return m->fencing->resend_rules.sessions.bytes > 0;
}

static void add_session(struct mount *m, pid_t session)
{
    if (session == 0)
        resend_rules_refuse_all(m);
    else if (!resend_rules_has_session(m, session))
        array_append(&m->fencing->resend_rules.sessions, &session, sizeof(session));
}

void resend_rules_note_release(struct mount *m, uint64_t ino, pid_t session)
{
    struct array *closes = &m->fencing->resend_rules.closes;
    const struct close *all = (const void *)closes->data;
    for (size_t i = 0; i < closes->bytes / sizeof(*all); i++)
        if (all[i].ino == ino && all[i].session == session)
            return;
    *(struct close *)array_extend(closes, sizeof(*all)) = (struct close){ino, session};
}

static void note_session(const struct handle *handle, pid_t session, bool is_tentative)
{
    if (!handle->fence.lost || is_tentative)
        resend_rules_note_release(handle->mount, handle->inode->link.key, session);
    else if (handle->mount->fencing->fence.scans)
        add_session(handle->mount, session);
}

/* A daemon has left the session in which it took the lock. */
static void note_sessions(const struct handle *handle, pid_t thread, bool may_be_tentative)
{
    if (!(handle->fence.lost || lock_is_doubted(&handle->lock)) || !handle->opener)
        return;
    const pid_t process = process_id(thread), session = process ? getsid(process) : 0;
    const bool is_tentative = may_be_tentative && process != process_id(handle_opener(handle));
    note_session(handle, lock_session_of(&handle->lock), is_tentative);
    if (session > 0)
        note_session(handle, session, is_tentative);
    if (process && handle->fence.lost) /* the scan may have come between close(2) and its FLUSH */
        add_process(&handle->mount->fencing->resend_rules, process);
}

void resend_rules_note_close(const struct handle *handle, pid_t thread)
{
    note_sessions(handle, thread, false);
    if (handle->fence.lost)
        resend_rules_confirm_flushes(handle);
}

void resend_rules_note_flush(const struct handle *handle, pid_t thread)
{
    note_sessions(handle, thread, handle->mount->fencing->resend_rules.follows_crash);
}

static void confirm_closes(struct mount *m, uint64_t ino)
{
    const struct close *all = (const void *)m->fencing->resend_rules.closes.data;
    for (size_t i = 0; i < m->fencing->resend_rules.closes.bytes / sizeof(*all); i++)
        if (!ino || all[i].ino == ino)
            add_session(m, all[i].session);
}

void resend_rules_confirm_flushes(const struct handle *handle)
{
    if (handle->mount->fencing->resend_rules.follows_crash)
        confirm_closes(handle->mount, handle->inode->link.key);
}

void resend_rules_note_loss(struct mount *m, uint64_t ino)
{
    m->fencing->resend_rules.mark++;
    confirm_closes(m, ino);
}

void resend_rules_note_crash(struct mount *m)
{
    resend_rules_note_loss(m, 0);
    m->fencing->resend_rules.follows_crash = true;
}

bool resend_rules_has_any_close(const struct mount *m)
{
    return resend_rules_has_any_session(m) || m->fencing->resend_rules.closes.bytes > 0;
}

void resend_rules_end_doubt(struct mount *m)
{
    array_free(&m->fencing->resend_rules.closes);
}

void resend_rules_end_scans(struct mount *m)
{
    struct resend_rules *rules = &m->fencing->resend_rules;
    array_free(&rules->sessions);
    if (rules->follows_crash)
        array_free(&rules->closes);
    rules->follows_crash = false;
}

/* ---- A restart in place ---- */

static void save_release(struct handover *h, uint64_t ino, pid_t session)
{
    const struct handover_lock_release record = {.ino = ino, .session = (uint32_t)session};
    handover_add(h, HANDOVER_LOCK_RELEASE, record);
}

void resend_rules_save(const struct mount *m, struct handover *h)
{
    const struct resend_rules *rules = &m->fencing->resend_rules;
    const struct close *closes = (const void *)rules->closes.data;
    const pid_t *sessions = (const void *)rules->sessions.data;
    for (size_t i = 0; i < rules->closes.bytes / sizeof(*closes); i++)
        save_release(h, closes[i].ino, closes[i].session);
    for (size_t i = 0; i < rules->sessions.bytes / sizeof(*sessions); i++)
        save_release(h, 0, sessions[i]);
}

bool resend_rules_restore(struct mount *m, const struct handover *h)
{
    struct handover_lock_release record;
    handover_for_each (cursor, h, HANDOVER_LOCK_RELEASE, record) {
        if (record.ino)
            resend_rules_note_release(m, record.ino, (pid_t)record.session);
        else
            add_session(m, (pid_t)record.session);
    }
    return m->fencing->resend_rules.closes.bytes > 0;
}

/* ---- Verdicts ---- */

bool resend_rules_allow_file(const struct inode *inode, uint64_t mark)
{
    return mark > inode->mount->fencing->resend_rules.all_mark && mark > inode->fence.suspect_mark;
}

bool resend_rules_allow(const struct mount *m, const struct fence_origin *origin)
{
    if (origin->writeback || origin->deferred)
        return resend_rules_allow_file(origin->handle->inode, origin->mark);
    const pid_t process = process_id(origin->caller);
    const struct map_link *link = map_find(&m->fencing->resend_rules.processes, (uint64_t)process);
    return process && origin->mark > m->fencing->resend_rules.all_mark &&
           (!link || origin->mark > map_entry(link, struct suspect, link)->mark);
}
