/* SPDX-License-Identifier: MIT */
#include "daemon/timeouts.h"

#include "base/report.h"

/* A backlog counts only while it is unbroken: a later one says nothing of an old failure. */
static void observe(struct stall *s, struct stall_sample sample, bool has_backlog, uint64_t now_us)
{
    sample.waits |= has_backlog && s->has_failed && s->pause_us == 0;
    stall_observe(s, sample, now_us);
}

void timeouts_observe(struct timeouts *t, struct timeouts_sample sample, uint64_t now_us)
{
    observe(&t->changes, sample.changes, sample.has_backlog, now_us);
    observe(&t->reads, sample.reads, sample.has_backlog, now_us);
}

void timeouts_excuse(struct timeouts *t)
{
    stall_excuse(&t->changes);
    stall_excuse(&t->reads);
}

static bool only_fails(const struct stall *s)
{
    return s->has_failed && stall_has_lasted(s, STALL_S);
}

struct timing_out timeouts_found(const struct timeouts *t)
{
    return (struct timing_out){.changes = only_fails(&t->changes), .reads = only_fails(&t->reads)};
}

bool timing_out_describe(struct timing_out kinds, struct text *text)
{
    if (timing_out_any(kinds))
        text_add(text, "%s time out: none has succeeded for over %d s. ",
                 !kinds.reads     ? "changes"
                 : !kinds.changes ? "reads"
                                  : "changes and reads",
                 STALL_S);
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
