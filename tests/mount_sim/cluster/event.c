/* SPDX-License-Identifier: MIT */
#include "cluster/event.h"

#include <string.h>

#include "base/list.h"
#include "base/memory.h"
#include "cluster/host.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

struct watch {
    struct list_link link;
    struct trigger trigger; /* its count falls */
    void (*fire)(void *ctx, int node);
    void *ctx;
};

static struct list watches = {{&watches.head, &watches.head}};

static bool matches(const char *wanted, const char *word)
{
    return !wanted[0] || (word && strcmp(wanted, word) == 0);
}

static struct watch *take_due(void)
{
    list_for_each_entry (struct watch, watch, &watches, link) {
        if (watch->trigger.count == 0) {
            list_remove(&watch->link);
            return watch;
        }
    }
    return NULL;
}

/* What fires may raise further events, so all are counted first. */
void event_raise(int node, const char *subject, const char *verb, const char *object)
{
    if (!subject)
        subject = hosts[node].options.name;
    trace(TRACE_REQUESTS, "event: %s %s %s", subject, verb, object ? object : "");
    list_for_each_entry (struct watch, watch, &watches, link) {
        struct trigger *t = &watch->trigger;
        if (t->count && matches(t->verb, verb) && matches(t->subject, subject) &&
            matches(t->object, object))
            t->count--;
    }
    for (struct watch *watch; (watch = take_due());) {
        watch->fire(watch->ctx, node);
        memory_free(watch);
    }
}

bool event_is_awaited(const char *verb)
{
    list_for_each_entry (const struct watch, watch, &watches, link)
        if (strcmp(watch->trigger.verb, verb) == 0)
            return true;
    return false;
}

static struct watch *add_watch(const struct trigger *trigger, void (*fire)(void *ctx, int node),
                               void *ctx)
{
    struct watch *watch = memory_alloc(sizeof(*watch));
    *watch = (struct watch){.trigger = *trigger, .fire = fire, .ctx = ctx};
    list_push_back(&watches, &watch->link);
    return watch;
}

void event_watch(const struct trigger *trigger, void (*fire)(void *ctx, int node), void *ctx)
{
    if (trigger->count)
        add_watch(trigger, fire, ctx);
    else
        fire(ctx, 0);
}

static void end_wait(void *has_fired, int node)
{
    (void)node;
    *(bool *)has_fired = true;
    fiber_wake(has_fired);
}

bool event_await(const struct trigger *trigger, uint64_t until_us)
{
    bool has_fired = false;
    if (trigger->count == 0)
        return true;
    struct watch *watch = add_watch(trigger, end_wait, &has_fired);
    fiber_wait(&has_fired, until_us);
    if (!has_fired) {
        list_remove(&watch->link);
        memory_free(watch);
    }
    return has_fired;
}
