/* SPDX-License-Identifier: MIT */
/*
 * restart_gaps.c - what a gap (cluster/restarts.h) must keep, and what a daemon must tell of it.
 *
 * The other topics take from a gap what the daemons have made of it. This one fails the run if that
 * is less than its cause allows.
 */
#include <string.h>

#include "cluster/log.h"
#include "cluster/restarts.h"
#include "machine/clock.h"
#include "oracle/buffered_changes.h"
#include "oracle/excuses.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

/* A stop gives its requests at least the first, and a restart the second. */
enum { STOP_PATIENCE_US = 20 * SECOND, RESTART_PATIENCE_US = 30 * SECOND };

/* A call may wait for any node's rewrite or buffered changes. */
static bool was_any_troubled(const struct gap *gap, uint64_t until_us)
{
    for (int node = 0; node < NODES; node++)
        if (cluster_was_troubled(node, gap->began_us, until_us) ||
            (node != gap->node && restarts_paused_between(node, gap->began_us, until_us)))
            return true;
    return false;
}

static bool has_outwaited_keeper(const struct gap *gap)
{
    return gap->served_us - gap->began_us >= (uint64_t)LINGER_MS * MS;
}

static void judge_mount(const struct gap *gap)
{
    if (gap->keeps_mount && (gap->interventions & ENDS_MOUNT) && !gap->crashes)
        fail("n%d has taken over a mount that is not what it would mount", gap->node + 1);
    if (gap->keeps_mount || gap->cause == GAP_STOP)
        return;
    if (gap->interventions & ENDS_MOUNT)
        excused("mount-given-up");
    else if (gap->lacked_keeper && (gap->crashes || gap->cause == GAP_PLANNED_STOP))
        excused("no-keeper");
    else if (gap->crashes && gap->precedes_init)
        excused("crash-before-init");
    else if (has_outwaited_keeper(gap))
        excused("linger-over");
    else
        fail("the mount of n%d has not outlived its daemon", gap->node + 1);
}

static void judge_session(const struct gap *gap)
{
    if (gap->is_continued && (gap->interventions & ENDS_SESSION))
        fail("n%d goes on with a session although its directory or options have changed",
             gap->node + 1);
    if (gap->is_continued || !gap->keeps_mount || gap->crashes ||
        (gap->interventions & ENDS_SESSION))
        return;
    if (gap->cause != GAP_PLANNED_STOP || gap->gone_us - gap->began_us < STOP_PATIENCE_US ||
        !was_any_troubled(gap, gap->gone_us))
        fail("a restart or a planned stop of n%d counts as a crash", gap->node + 1);
    excused("stop-counts-as-crash");
}

static void judge_refusal(const struct gap *gap)
{
    if (gap->gone_us != NEVER)
        return;
    if (gap->served_us - gap->began_us < RESTART_PATIENCE_US ||
        !was_any_troubled(gap, gap->served_us))
        fail("n%d refuses to restart", gap->node + 1);
    excused("restart-refused");
}

/* One whose delegation is revoked was lost by the silence. */
static bool has_dropped_queue(const struct gap *gap)
{
    list_for_each_entry (const struct grant, grant, &grants, link)
        if (grant->node == gap->node && grant->first_lost && grant->first_lost->is_certain &&
            grant->unmounted_us == gap->served_us && grant->undone.us > gap->began_us &&
            !(grant->end && grant->end->committed_us < gap->gone_us))
            return true;
    return false;
}

/* The queue that it had to send was lost already. */
static bool has_found_loss(const struct gap *gap)
{
    list_for_each_entry (const struct loss, loss, &losses, link)
        if (loss->node == gap->node && loss->at.us >= gap->began_us &&
            loss->at.us <= gap->served_us)
            return true;
    return false;
}

static bool has_buffered(const struct gap *gap)
{
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (change->grant->node == gap->node && change->at.us <= gap->served_us)
            return true;
    return false;
}

static void judge_exit(const struct gap *gap)
{
    const bool knows =
        gap->cause == GAP_STOP || (gap->cause == GAP_PLANNED_STOP && !gap->was_left_to_keeper);
    if (knows && !gap->crashes && !gap->has_failed && has_dropped_queue(gap))
        fail("a stop of n%d drops buffered changes, and exits with 0", gap->node + 1);
    if (gap->has_failed && !has_found_loss(gap) &&
        (gap->keeps_mount || !has_buffered(gap) || !was_any_troubled(gap, gap->served_us)))
        fail("a stop of n%d exits with an error, although it drops nothing", gap->node + 1);
    if (gap->has_failed)
        excused("stop-drops-queue");
}

/* A delegation's number is the index of its TAKE. If a mount has ended since, so has its queue. */
static void judge_warning(const struct log_entry *entry)
{
    if (entry->node < 0 || strcmp(command_name(&entry->command), "RETURN") != 0)
        return;
    const struct log_entry *take = log_entry(entry->command.ticket);
    list_for_each_entry (const struct gap, gap, &gaps, link) {
        if (gap->node != entry->node || gap->keeps_mount || (gap->interventions & ENDS_MOUNT) ||
            gap->began_us < take->committed_us || gap->served_us > entry->proposed_us)
            continue;
        if (restarts_warned_us(gap->node) < gap->began_us)
            fail("n%d does not warn that buffered changes may be lost", gap->node + 1);
        tally("gap", "a later daemon warns");
    }
}

static void judge(void)
{
    static const char *const causes[] = {[GAP_RESTART] = "restart",
                                         [GAP_PLANNED_STOP] = "planned stop",
                                         [GAP_STOP] = "stop",
                                         [GAP_CRASH] = "crash"};
    list_for_each_entry (const struct gap, gap, &gaps, link) {
        tally(gap->crashes > (gap->cause == GAP_CRASH) ? "gap with a further crash" : "gap",
              causes[gap->cause]);
        judge_mount(gap);
        judge_session(gap);
        judge_refusal(gap);
        judge_exit(gap);
    }
    for (uint64_t index = 1; !list_is_empty(&gaps) && index <= log_last_index(); index++)
        judge_warning(log_entry(index));
}

const struct topic restart_gaps_topic = {.judge = judge};
