/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_jobs.h"

#include <unistd.h>

#include "base/array_items.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/stretch.h"
#include "fuse/buffer/loss_processes.h"
#include "fuse/buffer/loss_reports.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"

enum {
    FAILING_US = 10 * 1000 * 1000,
    SAME_PROCESS_US = 100 * 1000, /* in which no ID is used again */
    NO_JOB = -1,
};

/* The lowest bit of a job's `told_us`: it needs no further error. */
enum { IS_SETTLED = 1 };

/* When the session was last hit; 0: never. */
static uint64_t hit_at(struct buffer *b, const struct ledger_loss *loss, pid_t session)
{
    if (session < 0)
        return 0;
    const struct ledger_witness *w =
        loss_record_find(losses_record(b), loss, WITNESS_SESSION | session);
    return max_of(w ? w->told_us : 0, loss_record_everyone_us(losses_record(b), loss));
}

/* ---- A caller's ancestors ---- */

struct relative {
    pid_t id;
    uint64_t started_us; /* 0: unknown */
};

struct ancestry {
    struct relative self, leader; /* of its session */
    struct array ancestors;       /* of struct relative: those in its session, the parent first */
};

struct job_member {
    struct map_link link; /* in losses->job_members, by its process */
    struct ancestry ancestry;
    enum { ANCESTORS_UNREAD, ANCESTORS_READING, ANCESTORS_READ, ANCESTORS_UNKNOWN } state;
    uint64_t checked_us;
};

struct ancestor_search {
    struct inquiry inquiry;
    struct buffer *buffer;
    struct ancestry ancestry;
};

static struct job_member *find_member(const struct buffer *b, pid_t process)
{
    return map_entry(map_find(&b->losses->job_members, (uint64_t)process), struct job_member, link);
}

static void free_member(struct buffer *b, struct job_member *member)
{
    map_remove(&b->losses->job_members, &member->link);
    array_free(&member->ancestry.ancestors);
    memory_free(member);
}

static struct job_member *member_of(struct buffer *b, pid_t thread, pid_t session)
{
    const pid_t process = process_id(thread);
    const uint64_t now_us = clock_mono_us();
    struct job_member *member = find_member(b, process);
    const bool has_stayed = member && member->ancestry.leader.id == session;
    if (has_stayed && now_us < member->checked_us + SAME_PROCESS_US)
        return member;
    const uint64_t started_us = loss_start_of(thread);
    if (!has_stayed || (started_us && started_us != member->ancestry.self.started_us)) {
        if (member)
            free_member(b, member);
        member = memory_alloc(sizeof(*member));
        *member =
            (struct job_member){.ancestry = {.self = {process, started_us}, .leader.id = session}};
        map_insert(&b->losses->job_members, (uint64_t)process, &member->link);
        loss_sweep_start(b);
    }
    member->checked_us = now_us;
    return member;
}

static void read_ancestors(struct inquiry *inquiry)
{
    struct ancestry *a = &((struct ancestor_search *)inquiry)->ancestry;
    struct relative next = a->self;
    for (int i = 0; i < PROCESS_MAX_GENERATIONS; i++) {
        next.id = process_parent(next.id);
        if (!next.id || getsid(next.id) != a->leader.id)
            break;
        next.started_us = process_started_us(next.id);
        array_append(&a->ancestors, &next, sizeof(next));
    }
    a->leader.started_us = a->leader.id ? process_started_us(a->leader.id) : 0;
}

static void on_ancestors(struct inquiry *inquiry, bool known)
{
    struct ancestor_search *s = (struct ancestor_search *)inquiry;
    struct job_member *member = find_member(s->buffer, s->ancestry.self.id);
    if (member && member->state == ANCESTORS_READING &&
        member->ancestry.self.started_us == s->ancestry.self.started_us &&
        member->ancestry.leader.id == s->ancestry.leader.id) {
        member->state = known ? ANCESTORS_READ : ANCESTORS_UNKNOWN;
        if (known) {
            member->ancestry = s->ancestry;
            s->ancestry.ancestors = (struct array){0};
        }
    }
    buffer_wake(s->buffer);
    mount_ran(s->buffer->mount);
}

static void destroy_search(struct inquiry *inquiry)
{
    array_free(&((struct ancestor_search *)inquiry)->ancestry.ancestors);
}

static void start_search(struct buffer *b, struct job_member *member, pid_t thread)
{
    struct ancestor_search *s = memory_alloc(sizeof(*s));
    *s = (struct ancestor_search){.inquiry = {.ask = read_ancestors,
                                              .answered = on_ancestors,
                                              .destroy = destroy_search,
                                              .is_stretched = true},
                                  .buffer = b,
                                  .ancestry = member->ancestry};
    member->state = ANCESTORS_READING;
    b->mount->running++;
    inquiry_start(&s->inquiry, b->mount->inbox, process_owner(thread));
}

bool loss_jobs_await(struct buffer *b, uint32_t volume, pid_t thread)
{
    if (!b->losses || !thread)
        return false;
    const pid_t session = getsid(thread);
    loss_record_for_each (loss, losses_record(b)) {
        const uint64_t hit_us = loss_concerns(loss, volume) ? hit_at(b, loss, session) : 0;
        struct job_member *member = hit_us ? member_of(b, thread, session) : NULL;
        if (!member || member->ancestry.self.started_us <= hit_us)
            continue;
        if (member->state == ANCESTORS_UNREAD)
            start_search(b, member, thread);
        return member->state == ANCESTORS_READING;
    }
    return false;
}

/* ---- Verdicts ---- */

/*
 * Returns the job's first process. A younger leader has only the ID of the hit session. If all
 * sessions are hit, an orphan's may have begun at any time since.
 */
static pid_t find_job(const struct job_member *member, uint64_t hit_us, bool is_named)
{
    const struct ancestry *a = &member->ancestry;
    if (!a->self.started_us)
        return a->leader.id;
    if (a->self.started_us <= hit_us || member->state != ANCESTORS_READ)
        return a->self.id;
    array_for_each (const struct relative, ancestor, &a->ancestors)
        if (ancestor->started_us && ancestor->started_us <= hit_us)
            return ancestor->id;
    return is_named && a->leader.started_us <= hit_us ? a->leader.id : NO_JOB;
}

static uint64_t told_now(uint64_t hit_us)
{
    return (max_of(clock_boot_us(), hit_us) | IS_SETTLED) + 1;
}

static bool is_failing(uint64_t told_us)
{
    return !(told_us & IS_SETTLED) && clock_boot_us() < told_us + stretched(FAILING_US);
}

bool loss_jobs_tell(struct buffer *b, const struct ledger_loss *loss, pid_t thread, bool is_sync)
{
    struct loss_record *record = losses_record(b);
    const pid_t session = getsid(thread);
    const uint64_t hit_us = hit_at(b, loss, session);
    if (!hit_us)
        return false;
    const bool is_named = loss_record_find(record, loss, WITNESS_SESSION | session);
    const pid_t job = find_job(member_of(b, thread, session), hit_us, is_named);
    if (job == NO_JOB)
        return false;
    const struct ledger_witness *w = loss_record_find(record, loss, WITNESS_JOB | job);
    const uint64_t told_us = w && w->told_us > hit_us ? w->told_us : told_now(hit_us);
    if ((told_us & IS_SETTLED) || !(is_sync || is_failing(told_us)))
        return false;
    loss_reports_add(b, loss, WITNESS_JOB | job, told_us | (is_sync ? IS_SETTLED : 0));
    return true;
}

/* A collision of keys only leaves one file out. */
static bool is_first_removal(struct buffer *b, const struct loss_report *report, uint64_t ino)
{
    const uint64_t key = ino + (report->at_us + (uint64_t)report->id) * 0x9e3779b97f4a7c15;
    if (map_find(&b->losses->removals, key))
        return false;
    map_insert(&b->losses->removals, key, memory_alloc(sizeof(struct map_link)));
    return true;
}

/* Files have no birth time, but only utimes(2) changes the atime. */
void loss_jobs_note_removal(struct buffer *b, const struct store_attr *file)
{
    if (file && file->atime_ns > b->losses->stamp && file->ctime_ns > b->losses->stamp)
        return;
    array_for_each (struct loss_report, report, &b->losses->reports)
        if ((report->id & ~WITNESS_ID_BITS) == WITNESS_JOB &&
            (!file || is_first_removal(b, report, file->ino)))
            report->told_us = told_now(report->told_us);
}

bool loss_jobs_is_failing(const struct ledger_witness *w)
{
    return witness_kind(w) == WITNESS_JOB && is_failing(w->told_us);
}

bool loss_jobs_are_failing(struct buffer *b, const struct ledger_loss *loss)
{
    loss_record_for_each_witness (w, losses_record(b))
        if (loss_jobs_is_failing(w) && witness_volume(w) == loss->volume)
            return true;
    return false;
}

void loss_jobs_forget_exited(struct buffer *b)
{
    map_for_each (link, &b->losses->job_members)
        if (!link->key || process_has_exited((pid_t)link->key))
            free_member(b, map_entry(link, struct job_member, link));
    loss_record_for_each (loss, losses_record(b))
        if (loss_jobs_are_failing(b, loss))
            return;
    map_free_all(&b->losses->removals, 0);
    map_init(&b->losses->removals);
}

void loss_jobs_free_all(struct buffer *b)
{
    for (struct map_link *link; (link = map_any(&b->losses->job_members));)
        free_member(b, map_entry(link, struct job_member, link));
    map_close(&b->losses->job_members);
    map_free_all(&b->losses->removals, 0);
}
