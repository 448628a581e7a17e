/* SPDX-License-Identifier: MIT */
/* loss_sweep.c - forgets the victims, sessions and jobs (loss_record.h) that have exited. */
#include <string.h>
#include <unistd.h>

#include "base/array_items.h"
#include "fuse/buffer/loss_jobs.h"
#include "fuse/buffer/loss_processes.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"

struct sweep {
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
    const pid_t session = getsid(process);
    array_for_each (struct ledger_witness, w, &((struct sweep *)ctx)->witnesses)
        if (witness_kind(w) && witness_process(w) == session && is_running(process))
            w->key = 0;
    return false;
}

static void find_ended(struct inquiry *inquiry)
{
    struct sweep *s = (struct sweep *)inquiry;
    bool has_doubts = false;
    array_for_each (struct ledger_witness, w, &s->witnesses) {
        const pid_t id = witness_process(w);
        const uint64_t seen_us = witness_kind(w) ? w->told_us : w->victim_us;
        if (!id || (is_running(id) && process_started_us(id) <= seen_us))
            w->key = 0;
        has_doubts |= witness_kind(w) != 0;
    }
    if (has_doubts && (!process_ids_match_proc() || process_find(keep_session_of, s) < 0))
        array_for_each (struct ledger_witness, w, &s->witnesses)
            if (witness_kind(w))
                w->key = 0;
}

static void on_swept(struct inquiry *inquiry, bool known)
{
    const struct sweep *s = (struct sweep *)inquiry;
    struct loss_record *record = losses_record(s->buffer);
    array_for_each (const struct ledger_witness, ended, &s->witnesses)
        if (known && ended->key)
            loss_record_for_each_witness (w, record)
                if (memcmp(w, ended, sizeof(*w)) == 0)
                    loss_record_forget(w);
    loss_record_for_each (loss, record)
        loss_record_cover_spilled(record, loss);
    loss_sweep_start(s->buffer);
    mount_ran(s->buffer->mount);
}

static void destroy_sweep(struct inquiry *inquiry)
{
    array_free(&((struct sweep *)inquiry)->witnesses);
}

static void on_due(struct timer *timer)
{
    struct buffer *b = map_entry(timer, struct losses, sweep)->buffer;
    const bool is_paused = b->mount->leaving || b->mount->intake.is_at_rest;
    struct sweep s = {
        .inquiry = {.ask = find_ended, .answered = on_swept, .destroy = destroy_sweep},
        .buffer = b};
    loss_jobs_forget_exited(b);
    loss_record_for_each_witness (w, losses_record(b))
        if (!is_paused &&
            (w->victim_us || witness_kind(w) == WITNESS_SESSION || witness_kind(w) == WITNESS_JOB))
            array_append(&s.witnesses, w, sizeof(*w));
    if (s.witnesses.bytes) {
        b->mount->running++;
        inquiry_start(memcpy(memory_alloc(sizeof(s)), &s, sizeof(s)), b->mount->inbox,
                      INQUIRY_FOR_SURVIVORS);
    } else if (is_paused || b->losses->job_members.count) {
        loss_sweep_start(b);
    }
}

void loss_sweep_start(struct buffer *b)
{
    b->losses->sweep.expired = on_due;
    if (!timer_runs(&b->losses->sweep))
        timer_start(b->mount->timers, &b->losses->sweep, TIMER_1_S);
}
