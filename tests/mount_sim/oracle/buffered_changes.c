/* SPDX-License-Identifier: MIT */
/* buffered_changes.c - records acceptances and reports, and matches them with the log. */
#include "oracle/buffered_changes.h"

#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "cluster/restarts.h"
#include "fuse/buffer/delegation.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "schedule/actor.h"
#include "schedule/outcome.h"
#include "store/volumes.h"

struct list grants = {{&grants.head, &grants.head}};
struct list accepted_changes = {{&accepted_changes.head, &accepted_changes.head}};
struct list losses = {{&losses.head, &losses.head}};

/* ---- During the run ---- */

/* An ID may have been used before. */
static const struct actor *actor_of_thread(pid_t thread)
{
    const struct actor *found = NULL;
    list_for_each_entry (const struct actor, actor, &actors, link)
        if (actor->task->id == thread)
            found = actor;
    return found;
}

WRAP(void, delegation_accept, struct delegation *d, struct command *c, pid_t thread, size_t padding)
{
    const struct actor *actor = actor_of_thread(thread);
    struct accepted_change *change = memory_alloc(sizeof(*change));
    *change = (struct accepted_change){.delegation = d->number,
                                       .seq = d->queue.accepted + 1,
                                       .op = c->op,
                                       .maker = actor ? actor->process->record : NULL,
                                       .call = actor ? actor->call : NULL,
                                       .at = history_now(),
                                       .committed_us = NEVER};
    list_push_back(&accepted_changes, &change->link);
    trace(TRACE_LOG, "n%d accepts change %ju: %s%s%s", fiber_node() + 1, change->seq,
          command_name(c), actor ? " of " : "", actor ? actor->name : "");
    tally("accepted", command_name(c));
    __real_delegation_accept(d, c, thread, padding);
    change->is_certain = true;
    event_raise(fiber_node(), NULL, "accepts", command_name(c));
}

/* Raises `n1 becomes holding` and so on. */
WRAP(void, delegation_step, enum delegation_state *state, enum delegation_event event)
{
    static const char *const names[] = {
        [DELEGATION_RESTING] = "resting",     [DELEGATION_ASKING] = "asking",
        [DELEGATION_HOLDING] = "holding",     [DELEGATION_DRAINING] = "draining",
        [DELEGATION_RETURNING] = "returning", [DELEGATION_STRANDED] = "stranded"};
    const enum delegation_state before = *state;
    __real_delegation_step(state, event);
    if (*state == before)
        return;
    tally("delegation", names[*state]);
    event_raise(fiber_node(), NULL, "becomes", names[*state]);
}

void buffered_changes_note_report(const char *line)
{
    static const char start[] = "buffered changes of the volume with id=";
    if (strncmp(line, start, strlen(start)) != 0)
        return;
    struct loss *loss = memory_alloc(sizeof(*loss));
    *loss = (struct loss){.node = fiber_node(),
                          .volume_id = (uint32_t)strtoul(line + strlen(start), NULL, 10),
                          .at = history_now(),
                          .is_by_damage = strstr(line, "is damaged") != NULL};
    list_push_back(&losses, &loss->link);
    event_raise(loss->node, NULL, "reports", "loss");
}

struct moment losses_began_on(int node)
{
    list_for_each_entry (const struct loss, loss, &losses, link)
        if (loss->node == node)
            return loss->at;
    return NOT_YET;
}

bool call_meets_queue(const struct call *call)
{
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (change->grant->node == call->node && change->at.order < call->end.order &&
            change->shown_us >= call->begin.us)
            return true;
    return false;
}

/* ---- Volumes ---- */

const char *buffered_volume_of(const char *path)
{
    list_for_each_entry (const struct initial_name, name, &history.schedule->names, link) {
        const size_t length = strlen(name->path);
        if (path && name->kind == INITIAL_BUFFERED_VOLUME &&
            strncmp(name->path, path, length) == 0 && (path[length] == '/' || !path[length]))
            return name->path;
    }
    return NULL;
}

static void name_grants(void *ctx, const struct store_volume *volume, const char *path)
{
    (void)ctx;
    list_for_each_entry (struct grant, grant, &grants, link)
        if (grant->take->command.uid == volume->id)
            grant->volume = buffered_volume_of(path);
}

/* ---- The log ---- */

static struct grant *grant_of(uint64_t delegation)
{
    list_for_each_entry (struct grant, grant, &grants, link)
        if (grant->take->raft.index == delegation)
            return grant;
    return NULL;
}

static void add_grant(const struct log_entry *take)
{
    struct grant *grant = memory_alloc(sizeof(*grant));
    *grant = (struct grant){.node = take->node, .take = take, .undone = NOT_YET};
    list_push_back(&grants, &grant->link);
}

static void note_batch(struct grant *grant, const struct log_entry *batch)
{
    raise_to(&grant->landed, batch->command.size);
    list_for_each_entry (struct accepted_change, change, &accepted_changes, link)
        if (change->delegation == batch->command.ticket && change->seq <= batch->command.size &&
            change_is_lost(change)) {
            change->committed_us = batch->committed_us;
            change->shown_us = batch->applied_us[grant->node];
        }
}

static bool ends(const struct command *c, const struct grant *grant)
{
    return c->mode == COMMAND_DELEGATE_RETURN ||
           (c->mode == COMMAND_DELEGATE_REVOKE && c->offset == grant->landed);
}

static void read_log(void)
{
    for (uint64_t index = 1; index <= log_last_index(); index++) {
        const struct log_entry *e = log_entry(index);
        const struct command *c = &e->command;
        if (e->node < 0 || !e->has_result || e->status < 0 || e->is_void)
            continue;
        struct grant *grant = grant_of(c->ticket);
        if (c->op == COMMAND_BATCH)
            note_batch(grant, e);
        else if (c->op == COMMAND_DELEGATE && c->mode == COMMAND_DELEGATE_TAKE)
            add_grant(e);
        else if (c->op == COMMAND_DELEGATE && grant && !grant->end && ends(c, grant))
            grant->end = e;
    }
}

/* ---- Losses ---- */

/* When the node's mount has next ended, or NEVER. */
static uint64_t unmounted_us(int node, uint64_t from_us)
{
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == node && !gap->keeps_mount && gap->served_us >= from_us)
            return gap->served_us;
    return NEVER;
}

/* The order of the first call that has begun or ended since. */
static struct moment moment_at(uint64_t us)
{
    struct moment found = {history.rested.order, us};
    list_for_each_entry (const struct call, call, &history.calls, link) {
        const struct moment *next = call->begin.us >= us ? &call->begin : &call->end;
        if (next->us >= us && next->order < found.order)
            found.order = next->order;
    }
    return found;
}

static void match_report(struct loss *loss)
{
    struct grant *last = NULL;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        if (change->grant->node == loss->node && change->at.order < loss->at.order &&
            change->grant->take->command.uid == loss->volume_id)
            last = grant_of(change->delegation);
    if (last && last->first_lost) {
        loss->grant = last;
        if (!moment_has_come(last->undone))
            last->undone = loss->at;
    } else if (restarts_unmounted_between(loss->node, loss->at.us, loss->at.us)) {
        list_remove(&loss->link); /* a stop has given up on a batch that has landed */
    }
}

/* Without a report, a queue has ended with its mount, or has never had that change. */
static void settle(struct grant *grant)
{
    const struct accepted_change *first = grant->first_lost;
    grant->unmounted_us = first ? unmounted_us(grant->node, first->at.us) : NEVER;
    if (first && !first->is_certain && !moment_has_come(grant->undone))
        grant->first_lost = NULL;
    else if (grant->unmounted_us < grant->undone.us)
        grant->undone = moment_at(grant->unmounted_us);
}

void buffered_changes_prepare(void)
{
    read_log();
    if (!list_is_empty(&grants) && store_list_volumes(cluster_store(0), name_grants, NULL) < 0)
        fail("simulator: the volumes cannot be listed");
    list_for_each_entry (struct accepted_change, change, &accepted_changes, link) {
        struct grant *grant = grant_of(change->delegation);
        if (!grant)
            fail("a change is accepted without a delegation");
        change->grant = grant;
        if (change_is_lost(change) && !grant->first_lost)
            grant->first_lost = change;
    }
    list_for_each (link, &losses)
        match_report(list_entry(link, struct loss, link));
    list_for_each_entry (struct grant, grant, &grants, link)
        settle(grant);
    list_for_each_entry (struct accepted_change, change, &accepted_changes, link)
        if (change_is_lost(change))
            change->shown_us = change->grant->undone.us;
}
