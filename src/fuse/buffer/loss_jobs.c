/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_jobs.h"

#include <unistd.h>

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

/* The lowest bit of a job's `told_us`, and of a sole maker's: it needs no further error. */
enum { IS_SETTLED = 1 };

/* ---- Hit sessions ---- */

void loss_jobs_note_maker(struct buffer *b, struct ledger_loss *loss, struct maker maker)
{
    struct ledger_losses *record = losses_record(b);
    if (maker.session < 0)
        return;
    const bool was_hit = loss_record_find(record, loss, WITNESS_SESSION | maker.session);
    struct ledger_witness *sole = loss_record_find(record, loss, WITNESS_SOLE | maker.session);
    const uint64_t untold = (uint64_t)maker.process << 1;
    if (!was_hit || (sole && (sole->told_us & IS_SETTLED)))
        loss_record_put(record, loss, WITNESS_SOLE | maker.session, untold);
    else if (sole && sole->told_us != untold)
        loss_record_forget(sole);
    if (!loss_record_put(record, loss, WITNESS_SESSION | maker.session, loss->at_us))
        loss->all_victims_us = loss->at_us;
    loss_jobs_watch(b);
}

void loss_jobs_note_told(struct buffer *b, const struct ledger_loss *loss, pid_t thread)
{
    const pid_t id = WITNESS_SOLE | getsid(thread);
    const struct ledger_witness *sole = loss_record_find(losses_record(b), loss, id);
    if (sole && sole->told_us >> 1 == (uint64_t)process_id(thread))
        loss_reports_add(b, loss, id, sole->told_us | IS_SETTLED);
}

/* When the session was last hit; 0: never. */
static uint64_t hit_at(struct buffer *b, const struct ledger_loss *loss, pid_t session)
{
    if (session < 0)
        return 0;
    const struct ledger_witness *w =
        loss_record_find(losses_record(b), loss, WITNESS_SESSION | session);
    return max_of(w ? w->told_us : 0, loss->all_victims_us);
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
        loss_jobs_watch(b);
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
    const struct relative *ancestors = (const struct relative *)a->ancestors.data;
    for (size_t i = 0; i < a->ancestors.bytes / sizeof(*ancestors); i++)
        if (ancestors[i].started_us && ancestors[i].started_us <= hit_us)
            return ancestors[i].id;
    return is_named && a->leader.started_us <= hit_us ? a->leader.id : NO_JOB;
}

static bool is_spared(struct buffer *b, const struct ledger_loss *loss, pid_t session, pid_t job)
{
    const struct ledger_witness *sole =
        loss_record_find(losses_record(b), loss, WITNESS_SOLE | session);
    return sole && !loss->all_victims_us && (sole->told_us & IS_SETTLED) &&
           sole->told_us >> 1 != (uint64_t)job;
}

static bool is_failing(uint64_t told_us)
{
    return !(told_us & IS_SETTLED) && clock_boot_us() < told_us + stretched(FAILING_US);
}

bool loss_jobs_tell(struct buffer *b, const struct ledger_loss *loss, pid_t thread, bool is_sync)
{
    struct ledger_losses *record = losses_record(b);
    const pid_t session = getsid(thread);
    const uint64_t hit_us = hit_at(b, loss, session);
    if (!hit_us)
        return false;
    const bool is_named = loss_record_find(record, loss, WITNESS_SESSION | session);
    const pid_t job = find_job(member_of(b, thread, session), hit_us, is_named);
    if (job == NO_JOB || is_spared(b, loss, session, job))
        return false;
    const struct ledger_witness *w = loss_record_find(record, loss, WITNESS_JOB | job);
    const uint64_t told_us =
        w && w->told_us > hit_us ? w->told_us : (max_of(clock_boot_us(), hit_us) | IS_SETTLED) + 1;
    if ((told_us & IS_SETTLED) || !(is_sync || is_failing(told_us)))
        return false;
    loss_reports_add(b, loss, WITNESS_JOB | job, told_us | (is_sync ? IS_SETTLED : 0));
    return true;
}

bool loss_jobs_are_failing(struct buffer *b, const struct ledger_loss *loss)
{
    loss_record_for_each_witness (w, losses_record(b))
        if (witness_kind(w) == WITNESS_JOB && witness_volume(w) == loss->volume &&
            is_failing(w->told_us))
            return true;
    return false;
}

/* ---- Until they have exited ---- */

struct job_sweep {
    struct inquiry inquiry;
    struct buffer *buffer;
    struct array witnesses; /* copies; the key of one that has a process becomes 0 */
};

static bool is_running(pid_t process)
{
    return !process_has_exited(process) && !process_is_zombie(process_live_thread(process));
}

/* A leader's job lasts as long as its session. */
static bool keep_session_of(void *ctx, pid_t process)
{
    const struct job_sweep *s = ctx;
    struct ledger_witness *all = (struct ledger_witness *)s->witnesses.data;
    const pid_t session = getsid(process);
    for (size_t i = 0; i < s->witnesses.bytes / sizeof(*all); i++)
        if (all[i].key && witness_process(&all[i]) == session && is_running(process))
            all[i].key = 0;
    return false;
}

static void find_ended(struct inquiry *inquiry)
{
    struct job_sweep *s = (struct job_sweep *)inquiry;
    struct ledger_witness *all = (struct ledger_witness *)s->witnesses.data;
    bool has_doubts = false;
    for (size_t i = 0; i < s->witnesses.bytes / sizeof(*all); i++) {
        const pid_t id = witness_process(&all[i]);
        if (!id || (is_running(id) && process_started_us(id) <= all[i].told_us))
            all[i].key = 0;
        has_doubts |= all[i].key != 0;
    }
    if (has_doubts && (!process_ids_match_proc() || process_find(keep_session_of, s) < 0))
        s->witnesses.bytes = 0;
}

static void forget_ended(struct ledger_losses *record, const struct ledger_witness *ended)
{
    const uint64_t sole = ended->key ^ WITNESS_SESSION ^ WITNESS_SOLE;
    bool is_forgotten = false;
    loss_record_for_each_witness (w, record)
        if (w->key == ended->key && w->told_us == ended->told_us) {
            loss_record_forget(w);
            is_forgotten = true;
        }
    loss_record_for_each_witness (w, record)
        if (is_forgotten && witness_kind(ended) == WITNESS_SESSION && w->key == sole)
            loss_record_forget(w);
}

static void on_swept(struct inquiry *inquiry, bool known)
{
    const struct job_sweep *s = (struct job_sweep *)inquiry;
    const struct ledger_witness *all = (const struct ledger_witness *)s->witnesses.data;
    for (size_t i = 0; known && i < s->witnesses.bytes / sizeof(*all); i++)
        if (all[i].key)
            forget_ended(losses_record(s->buffer), &all[i]);
    loss_jobs_watch(s->buffer);
    mount_ran(s->buffer->mount);
}

static void destroy_sweep(struct inquiry *inquiry)
{
    array_free(&((struct job_sweep *)inquiry)->witnesses);
}

static void on_sweep_due(struct timer *timer)
{
    struct buffer *b = map_entry(timer, struct losses, job_sweep)->buffer;
    struct array witnesses = {0};
    map_for_each (link, &b->losses->job_members)
        if (!link->key || process_has_exited((pid_t)link->key))
            free_member(b, map_entry(link, struct job_member, link));
    if (b->mount->leaving || b->mount->intake.is_at_rest) {
        loss_jobs_watch(b);
        return;
    }
    loss_record_for_each_witness (w, losses_record(b))
        if (witness_kind(w) == WITNESS_SESSION || witness_kind(w) == WITNESS_JOB)
            array_append(&witnesses, w, sizeof(*w));
    if (witnesses.bytes == 0) {
        if (b->losses->job_members.count)
            loss_jobs_watch(b);
        return;
    }
    struct job_sweep *s = memory_alloc(sizeof(*s));
    *s = (struct job_sweep){
        .inquiry = {.ask = find_ended, .answered = on_swept, .destroy = destroy_sweep},
        .buffer = b,
        .witnesses = witnesses};
    b->mount->running++;
    inquiry_start(&s->inquiry, b->mount->inbox, INQUIRY_FOR_SURVIVORS);
}

void loss_jobs_watch(struct buffer *b)
{
    b->losses->job_sweep.expired = on_sweep_due;
    if (!timer_runs(&b->losses->job_sweep))
        timer_start(&b->mount->timers, &b->losses->job_sweep, TIMER_1_S);
}

void loss_jobs_free_all(struct buffer *b)
{
    timer_stop(&b->losses->job_sweep);
    for (struct map_link *link; (link = map_any(&b->losses->job_members));)
        free_member(b, map_entry(link, struct job_member, link));
    map_close(&b->losses->job_members);
}
