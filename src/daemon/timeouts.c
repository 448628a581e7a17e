/* SPDX-License-Identifier: MIT */
#include "daemon/timeouts.h"

#include <string.h>

#include "base/report.h"
#include "base/timeout_cap.h"

enum { SECOND_US = 1000 * 1000, LEAST_FAILURES = 5 };

/* Before `s` observes the sample. */
static void count(struct outcomes *o, const struct stall *s, struct stall_sample sample,
                  uint64_t now_us)
{
    uint64_t seconds = now_us / SECOND_US - s->sampled_us / SECOND_US;
    size_t shift = seconds < TIMEOUTS_WINDOW_S ? seconds : TIMEOUTS_WINDOW_S;
    memmove(o->ago + shift, o->ago, (TIMEOUTS_WINDOW_S - shift) * sizeof(o->ago[0]));
    memset(o->ago, 0, shift * sizeof(o->ago[0]));
    o->ago[0].passed += sample.advanced - s->last.advanced;
    o->ago[0].failed += sample.failed - s->last.failed;
}

/* A backlog counts only while it is unbroken: a later one says nothing of an old failure. */
static void observe(struct stall *s, struct stall_sample sample, bool has_backlog, uint64_t now_us)
{
    sample.waits |= has_backlog && s->has_failed && s->pause_us == 0;
    stall_observe(s, sample, now_us);
}

void timeouts_observe(struct timeouts *t, struct timeouts_sample sample, uint64_t now_us)
{
    count(&t->recent_changes, &t->changes, sample.changes, now_us);
    count(&t->recent_reads, &t->reads, sample.reads, now_us);
    observe(&t->changes, sample.changes, sample.has_backlog, now_us);
    observe(&t->reads, sample.reads, sample.has_backlog, now_us);
}

void timeouts_excuse(struct timeouts *t)
{
    stall_excuse(&t->changes);
    stall_excuse(&t->reads);
    t->recent_changes = t->recent_reads = (struct outcomes){0};
}

static bool only_fails(const struct stall *s)
{
    return stall_has_lasted(s, s->has_failed ? STALL_S : TIMEOUT_CAP_S);
}

struct timing_out timeouts_found(const struct timeouts *t)
{
    return (struct timing_out){.changes = only_fails(&t->changes), .reads = only_fails(&t->reads)};
}

static bool partly_fails(const struct outcomes *o)
{
    uint64_t passed = 0, failed = 0;
    bool recovered = false, relapsed = false;
    for (int i = TIMEOUTS_WINDOW_S - 1; i >= 0; i--) {
        relapsed |= recovered && o->ago[i].failed && i < TIMEOUTS_WINDOW_S / 2;
        recovered |= failed && o->ago[i].passed;
        passed += o->ago[i].passed;
        failed += o->ago[i].failed;
    }
    return relapsed && failed >= LEAST_FAILURES && 4 * failed >= passed + failed;
}

struct timing_out timeouts_worst(const struct timeouts *t)
{
    if (timing_out_any(timeouts_found(t)))
        return timeouts_found(t);
    bool changes = partly_fails(&t->recent_changes), reads = partly_fails(&t->recent_reads);
    return (struct timing_out){.changes = changes, .reads = reads, .partly = changes || reads};
}

bool timing_out_describe(struct timing_out kinds, struct text *text)
{
    if (timing_out_any(kinds))
        text_add(text, "%s time out: %s %d s. ",
                 !kinds.reads     ? "changes"
                 : !kinds.changes ? "reads"
                                  : "changes and reads",
                 kinds.partly ? "a quarter or more have failed within"
                              : "none has succeeded for over",
                 kinds.partly ? TIMEOUTS_WINDOW_S : STALL_S);
    return timing_out_any(kinds);
}

void timeouts_log(struct timeouts *t, const char *line)
{
    if (line && !t->logged)
        report_warn("%s", line);
    else if (!line && t->logged)
        report_info("requests no longer time out");
    t->logged = line != NULL;
}
