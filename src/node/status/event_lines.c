/* SPDX-License-Identifier: MIT */
#include "node/status/event_lines.h"

#include <stdio.h>

#include "base/text.h"
#include "fuse/special/event_line.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"
#include "node/status/status_state.h"

static bool is_wanted(const struct node *n)
{
    return n->mount && store_events_from(n->store);
}

/*
 * A local event, which has no log entry. It may precede the first entry whose events are emitted.
 */
static void put_here(struct node *n, const char *text)
{
    uint64_t from = store_events_from(n->store), applied = n->status->events.applied_index;
    mount_event(n->mount, event_line_of_text(applied > from ? applied : from, text));
}

void event_lines_start(struct node *n)
{
    n->status->events.applied_index = store_applied_index(n->store);
}

/* ---- Commands ---- */

const char *event_lines_author(const struct node *n, uint64_t incarnation, const char *client)
{
    const struct raft_member *member =
        raft_config_find(&n->identity->belonging.config, incarnation);
    return member ? member->name : client[0] ? client : "-";
}

void event_lines_command(struct node *n, struct store_event *events)
{
    for (const struct store_event *event = events; event && is_wanted(n); event = event->next)
        mount_event(n->mount,
                    event_line_of_change(event, event_lines_author(n, event->node, event->client)));
    store_free_events(events);
}

/* ---- The cluster ---- */

void event_lines_members(struct node *n, uint64_t index)
{
    const struct raft_config *config = &n->identity->belonging.config;
    char names[16 + RAFT_MAX_MEMBERS * RAFT_NAME_BYTES];
    struct text t = {.out = names, .bytes = sizeof(names)};
    if (!is_wanted(n))
        return;
    text_add(&t, "members ");
    for (uint32_t i = 0; i < config->count; i++)
        text_add(&t, "%s%s", i ? "," : "", config->members[i].name);
    mount_event(n->mount, event_line_of_text(index, names));
}

void event_lines_leader(struct node *n, const char *name)
{
    char text[RAFT_NAME_BYTES + 16];
    snprintf(text, sizeof(text), "leader %s", name);
    if (is_wanted(n))
        put_here(n, text);
}

void event_lines_snapshot(struct node *n, uint64_t snapshot_index)
{
    char text[RAFT_NAME_BYTES + 16];
    if (snapshot_index <= n->status->events.snapshot_index)
        return;
    n->status->events.snapshot_index = snapshot_index;
    snprintf(text, sizeof(text), "snapshot %s", n->dir.identity.name);
    if (is_wanted(n))
        put_here(n, text);
}
