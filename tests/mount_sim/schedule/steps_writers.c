/* SPDX-License-Identifier: MIT */
/*
 * steps_writers.c - the steps that set up and examine the writer of a buffered volume, for scripts.
 *
 * None is a call of the history. They concern the program's node.
 */
#include <string.h>

#include "base/array_items.h"
#include "base/text.h"
#include "cluster/host.h"
#include "fuse/mount.h"
#include "oracle/buffered_changes.h"
#include "schedule/actor.h"

enum { HEALTH_TEXT_BYTES = 1024 };

/* ---- Setting up ---- */

static int64_t step_set_clock_ahead(struct actor *actor, const struct argument *a)
{
    clock_ahead_us[actor->task->node] = (uint64_t)a[0].number;
    return 0;
}

static int64_t step_nearly_fill_disk(struct actor *actor, const struct argument *a)
{
    (void)a;
    hosts[actor->task->node].is_disk_nearly_full = true;
    return 0;
}

static int64_t step_crowd(struct actor *actor, const struct argument *a)
{
    struct array children = {0};
    for (int64_t i = 0; i < a[0].number; i++)
        *array_add(void *, &children) = sys_fork(actor->task);
    sys_sleep(actor->task, (uint64_t)a[1].number);
    array_for_each (void *, child, &children)
        sys_exit(*child);
    array_free(&children);
    return 0;
}

/* ---- Examining ---- */

static uint64_t started_us(void)
{
    return list_entry(list_first(&history.processes), struct process_record, link)->born.us;
}

static int64_t step_count_accepted(struct actor *actor, const struct argument *a)
{
    (void)a;
    int64_t count = 0;
    list_for_each_entry (const struct accepted_change, change, &accepted_changes, link)
        count += change->maker == actor->process->record;
    return count;
}

static int64_t step_count_entries(struct actor *actor, const struct argument *a)
{
    int64_t count = 0;
    for (uint64_t i = log_last_index(); log_entry(i)->committed_us > started_us(); i--)
        count += log_entry(i)->node == actor->task->node &&
                 strcmp(command_name(&log_entry(i)->command), a[0].text) == 0;
    return count;
}

/* The simulated .status is empty. */
static int64_t step_health_has(struct actor *actor, const struct argument *a)
{
    struct mount *m = cluster_mount(actor->task->node);
    char line[HEALTH_TEXT_BYTES] = "";
    struct text text = {line, sizeof(line), 0};
    const struct mount_stuck stuck = mount_stuck(m, clock_us);
    if (stuck.requests)
        return stuck.cause && strstr(stuck.cause, a[0].text);
    return (mount_describe_losses(m, &text) || mount_describe_fenced(m, &text)) &&
           strstr(line, a[0].text);
}

const struct step_type writer_steps[] = {
    {"set-clock-ahead DURATION", step_set_clock_ahead, .arguments = {ARGUMENT_DURATION}},
    {"nearly-fill-disk: leaves 60 MiB", step_nearly_fill_disk, .arguments = {ARGUMENT_NONE}},
    {"crowd COUNT DURATION: children that only keep its descriptors", step_crowd,
     .arguments = {ARGUMENT_COUNT, ARGUMENT_DURATION}},
    {"count-accepted: gives how many of this process's changes were buffered", step_count_accepted,
     .arguments = {ARGUMENT_NONE}},
    {"count-entries OP: gives how many the node has committed", step_count_entries,
     .arguments = {ARGUMENT_TEXT}},
    {"health-has TEXT: gives 1 if health: has that text on stuck requests, or on a loss",
     step_health_has, .arguments = {ARGUMENT_TEXT}},
    {0},
};
