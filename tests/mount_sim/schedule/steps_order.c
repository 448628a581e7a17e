/* SPDX-License-Identifier: MIT */
/*
 * steps_order.c - the steps that put programs and faults in order. None makes a request.
 *
 * An event counts only if it comes after `await` has begun. A *mark* stays, so `after` does not
 * depend on which program is first. A program's end sets the mark of its name.
 */
#include <errno.h>
#include <string.h>

#include "base/array_items.h"
#include "machine/fiber.h"
#include "schedule/actor.h"

static struct array marks; /* of const char * */

static int64_t step_sleep(struct actor *actor, const struct argument *a)
{
    return sys_sleep(actor->task, (uint64_t)a[0].number);
}

static int64_t step_fault(struct actor *actor, const struct argument *a)
{
    (void)actor;
    fault_arm(a[0].fault);
    return 0;
}

static int64_t step_mark(struct actor *actor, const struct argument *a)
{
    (void)actor;
    *array_add(const char *, &marks) = a[0].text;
    fiber_wake(&actors);
    return 0;
}

static bool is_marked(const char *name)
{
    for (size_t i = 0; i < array_count(const char *, &marks); i++)
        if (strcmp(array_items(const char *, &marks)[i], name) == 0)
            return true;
    list_for_each_entry (const struct actor, actor, &actors, link)
        if (actor->has_ended && strcmp(actor->name, name) == 0)
            return true;
    return false;
}

static int64_t step_after(struct actor *actor, const struct argument *a)
{
    while (!is_marked(a[0].text) && !task_is_killed(actor->task))
        fiber_wait(&actors, NEVER);
    return 0;
}

static void on_event(void *ctx, int node)
{
    (void)node;
    *(bool *)ctx = true;
    fiber_wake(&actors);
}

static int64_t await(const struct actor *actor, const struct trigger *trigger, uint64_t until_us)
{
    bool *has_come = memory_zalloc(sizeof(*has_come)); /* the watch may outlive this wait */
    event_watch(trigger, on_event, has_come);
    while (!*has_come && !task_is_killed(actor->task) && clock_us < until_us)
        fiber_wait(&actors, until_us);
    return *has_come ? 0 : -ETIMEDOUT;
}

static int64_t step_await(struct actor *actor, const struct argument *a)
{
    return await(actor, a[0].trigger, NEVER);
}

static int64_t step_await_at_most(struct actor *actor, const struct argument *a)
{
    return await(actor, a[1].trigger, clock_us + (uint64_t)a[0].number);
}

const struct step_type order_steps[] = {
    {"sleep DURATION", step_sleep, .arguments = {ARGUMENT_DURATION}, .keeps_status = true},
    {"fault FAULT: begins it, or counts its events from now on", step_fault,
     .arguments = {ARGUMENT_FAULT}, .keeps_status = true},
    {"mark NAME", step_mark, .arguments = {ARGUMENT_TEXT}, .keeps_status = true},
    {"after NAME: waits until that mark is set, or that program has ended", step_after,
     .arguments = {ARGUMENT_TEXT}, .keeps_status = true},
    {"await EVENT", step_await, .arguments = {ARGUMENT_EVENT}, .keeps_status = true},
    {"await-at-most DURATION EVENT", step_await_at_most,
     .arguments = {ARGUMENT_DURATION, ARGUMENT_EVENT}, .keeps_status = true},
    {0},
};
