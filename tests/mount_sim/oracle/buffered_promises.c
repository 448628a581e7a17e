/* SPDX-License-Identifier: MIT */
/* buffered_promises.c - compares the times of calls, commits and faults. */
#include "oracle/buffered_promises.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/number.h"
#include "cluster/host.h"
#include "cluster/restarts.h"
#include "oracle/excuses.h"
#include "raft/driver/driver.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

enum {
    LEAST_SILENCE_US = 4 * SECOND,
    LATEST_LANDING_US = SECOND, /* "normally within 0.1 s", with slow links and late wake-ups */
    RECOVERY_US = 3 * SECOND,   /* in which commands that a fault has caught are sent again */
};

/* ---- Kinds of calls ---- */

static bool is_named(const struct call *call, const char *name)
{
    return strcmp(call->name, name) == 0;
}

bool call_unlocks(const struct call *call)
{
    return call->kind == CALL_LOCK && is_named(call, "unlock") && call->path[0] != '.';
}

bool call_removes(const struct call *call)
{
    return call->kind == CALL_UNLINK || call->kind == CALL_RENAME || is_named(call, "rmdir");
}

bool call_syncs_status(const struct call *call)
{
    return call->kind == CALL_FSYNC && strcmp(call->path, ".status") == 0;
}

static bool is_linearizable(const struct call *call)
{
    const enum consistency consistency = history.schedule->cluster.consistency;
    return !consistency || consistency == CONSISTENCY_LINEARIZABLE || call_may_change(call);
}

static bool has_locked(int node, struct moment before)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->kind == CALL_LOCK && call->node == node && call->begin.order < before.order)
            return true;
    return false;
}

/* The rows of "What waits" that say no. */
static bool is_exempt(const struct call *call, const char *volume)
{
    if (strcmp(call->path, volume) != 0)
        return false;
    return call->kind == CALL_OPEN || call->kind == CALL_CLOSE || call->kind == CALL_FSYNC ||
           is_named(call, "chdir") || is_named(call, "statfs");
}

bool call_may_recall(const struct call *call, const char *volume)
{
    if (call->path && strncmp(call->path, ".raft/", strlen(".raft/")) == 0)
        return strncmp(call->path, ".raft/local/", strlen(".raft/local/")) != 0;
    if (buffered_volume_of(call->path) != volume && buffered_volume_of(call->new_path) != volume)
        return !call->path;
    if (is_named(call, "statfs") && schedule_name(history.schedule, call->path))
        return false;
    const bool is_local = history.schedule->cluster.consistency == CONSISTENCY_LOCAL;
    return !is_exempt(call, volume) &&
           (!is_local || call_may_change(call) || has_locked(call->node, call->end));
}

/* ---- Durability ---- */

/* Its new name has been there from the start, and no other call moves it. */
static bool surely_replaces(const struct call *rename)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call != rename && call_removes(call) && strcmp(call->path, rename->new_path) == 0)
            return false;
    return !rename->flags && schedule_name(history.schedule, rename->new_path);
}

static bool removal_covers(const struct call *call, const struct accepted_change *change)
{
    if (!change->maker || change->maker == call->process)
        return change->maker != NULL;
    const bool writes = change->op != COMMAND_UNLINK && change->op != COMMAND_RMDIR;
    return writes && (call->kind != CALL_RENAME || surely_replaces(call)) &&
           history_session(change->maker, change->at) ==
               history_session(call->process, call->begin);
}

/* A path leads it into the volume, or it has ended the buffering there. */
static bool sees_volume(const struct call *call, const char *volume)
{
    const bool uses_path = !call->file || call->kind == CALL_OPEN;
    return uses_path && buffered_volume_of(call->path) == volume && is_linearizable(call) &&
           !is_exempt(call, volume) && !is_named(call, "statfs");
}

bool call_covers(const struct call *call, const struct accepted_change *change)
{
    const struct grant *grant = change->grant;
    const bool is_there = buffered_volume_of(call->path) == grant->volume;
    if (change->at.order > call->begin.order || !change->is_certain)
        return false;
    if (call->node != grant->node || is_named(call, "set-volume"))
        return sees_volume(call, grant->volume);
    if (call->kind == CALL_FSYNC)
        return is_there || call_syncs_status(call);
    return call_unlocks(call) || (call_removes(call) && !is_there && removal_covers(call, change));
}

/* Other nodes know of a loss once the delegation has ended. */
static uint64_t settled_us(const struct accepted_change *change, int node)
{
    const struct grant *grant = change->grant;
    if (!change_is_lost(change))
        return change->committed_us;
    return node == grant->node ? grant->undone.us : grant->end ? grant->end->committed_us : NEVER;
}

static void check_covered(const struct call *call)
{
    const bool has_answered = call->result >= 0 || call->result == -ENOENT;
    if (call->result < 0 && (!has_answered || call_removes(call)))
        return;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (settled_us(change, call->node) > call->end.us && call_covers(call, change))
            fail("%s returns before a buffered change is durable", call_text(call));
}

static bool is_synchronous(const struct accepted_change *change)
{
    const struct call *call = change->call;
    return call && call->kind == CALL_WRITE && change->op == COMMAND_WRITE &&
           ((call->file->open->flags | call->flags) & O_DSYNC);
}

static bool was_undisturbed(int node, uint64_t from_us, uint64_t until_us)
{
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (record->began_us <= until_us && record->ended_us >= excess_of(from_us, RECOVERY_US))
            return false;
    return !cluster_was_troubled(node, excess_of(from_us, RECOVERY_US), until_us);
}

static void check_change(const struct accepted_change *change)
{
    const struct grant *grant = change->grant;
    const uint64_t due_us = change->at.us + LATEST_LANDING_US;
    /* A pause can come between the check of its trust and the acceptance. */
    if (grant->end && change->call && grant->end->committed_us < change->call->begin.us)
        fail("n%d accepts a change after the end of its delegation", grant->node + 1);
    if (is_synchronous(change))
        fail("%s is buffered in spite of O_DSYNC", call_text(change->call));
    if (change->committed_us > due_us && was_undisturbed(grant->node, change->at.us, due_us))
        fail("a buffered change of n%d is not durable after a second", grant->node + 1);
}

/* ---- The causes of losses ---- */

static bool silences(const struct fault *fault, int writer, int leader)
{
    const enum fault_kind kind = fault->kind;
    const bool parts = kind == FAULT_CUT || kind == FAULT_DELAY || kind == FAULT_JUMP;
    if (kind == FAULT_OUTAGE || (fault->node == leader && (parts || kind == FAULT_DEAF)))
        return true;
    return fault->node == writer &&
           (parts || kind == FAULT_MUTE || kind == FAULT_PAUSE || kind >= FAULT_RESTART);
}

/* For how long faults have kept the writer's messages from the leader, from this time on. */
static uint64_t silence_us(int writer, int leader, uint64_t from_us)
{
    uint64_t until_us = from_us;
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (record->began_us <= until_us && silences(&record->fault, writer, leader))
            raise_to(&until_us, record->ended_us);
    return until_us - from_us;
}

/* 0: a forced election, or a pause of the leader, may have come between decision and entry. */
static uint64_t elected_us(const struct log_entry *entry)
{
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (record->fault.kind == FAULT_ELECTION ||
            (record->fault.kind == FAULT_PAUSE && record->fault.node == entry->node &&
             record->began_us <= entry->committed_us &&
             record->ended_us + 2 * RAFT_DRIVER_ELECTION_US >= entry->committed_us))
            return 0;
    return log_led_from_us(entry) - 2 * RAFT_DRIVER_ELECTION_US;
}

/* The last heartbeat has come a little before the fault. */
static bool was_silent(const struct grant *grant)
{
    const struct log_entry *revoke = grant->end;
    const struct node_options *options = &hosts[revoke->node].options;
    const uint64_t patience_us = min_of(excess_of((uint64_t)options->timeout_ms * MS, SECOND),
                                        (uint64_t)options->lock_lease_ms * MS);
    const uint64_t needed_us = max_of(patience_us, LEAST_SILENCE_US) - RAFT_DRIVER_HEARTBEAT_US;
    const struct fault_record *record;
    for (unsigned k = 0; (record = fault_record(k)); k++)
        if (max_of(record->began_us, elected_us(revoke)) + needed_us <= revoke->committed_us &&
            silence_us(grant->node, revoke->node, record->began_us) >= needed_us)
            return true;
    return false;
}

static bool was_wanted(const struct grant *grant, int node, uint64_t until_us)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->node == node && call->begin.us <= until_us &&
            call_may_recall(call, grant->volume))
            return true;
    return false;
}

static void check_lost(const struct grant *grant)
{
    const struct accepted_change *first = grant->first_lost;
    if (!first)
        return;
    if (!moment_has_come(grant->undone))
        fail("n%d has lost buffered changes, and does not report it", grant->node + 1);
    if (restarts_unmounted_between(grant->node, first->at.us, grant->undone.us) &&
        excused("queue-ended"))
        return;
    if (restarts_damaged_queue(grant->node) && excused("queue-damaged"))
        return;
    if (!grant->end || grant->end->command.mode != COMMAND_DELEGATE_REVOKE || !was_silent(grant))
        fail("n%d has lost buffered changes, although it was not silent", grant->node + 1);
    excused("writer-silent");
}

static void check_recalls(const struct grant *grant)
{
    for (uint64_t index = grant->take->raft.index; index <= log_last_index(); index++) {
        const struct log_entry *e = log_entry(index);
        const struct command *c = &e->command;
        if (e->node >= 0 && c->op == COMMAND_DELEGATE && c->mode == COMMAND_DELEGATE_RECALL &&
            c->ticket == grant->take->raft.index && !was_wanted(grant, e->node, e->committed_us))
            fail("n%d recalls %s, although none of its calls may wait", e->node + 1, grant->volume);
    }
}

void buffered_promises_judge(void)
{
    list_for_each_entry (const struct loss, loss, &losses, link)
        if (!loss->grant)
            fail("n%d reports a loss, but all its changes have landed", loss->node + 1);
    list_for_each_entry (const struct grant, grant, &grants, link) {
        check_lost(grant);
        check_recalls(grant);
    }
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        check_change(change);
    list_for_each_entry (const struct call, call, &history.calls, link)
        check_covered(call);
}
