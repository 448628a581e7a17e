/* SPDX-License-Identifier: MIT */
#include "node/status/event_lines.h"

#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/memory.h"
#include "base/text.h"
#include "fuse/special/event_ring.h"
#include "node/node_state.h"

static const char *const kinds[] = {
    [STORE_EVENT_CREATE] = "create",           [STORE_EVENT_MODIFY] = "modify",
    [STORE_EVENT_ATTRIB] = "attrib",           [STORE_EVENT_DELETE] = "delete",
    [STORE_EVENT_MOVED_FROM] = "moved_from",   [STORE_EVENT_MOVED_TO] = "moved_to",
    [STORE_EVENT_SESSION_END] = "session_end", [STORE_EVENT_REWRITE_END] = "rewrite",
};

static bool is_wanted(const struct node *n)
{
    return n->mount && store_events_from(n->store);
}

static void put(struct node *n, uint64_t index, const char *text, const struct store_event *about)
{
    char number[24];
    uint32_t dirs = about ? about->dir_count : 0;
    int number_bytes = snprintf(number, sizeof(number), "%ju ", (uintmax_t)index);
    size_t text_bytes = strlen(text);
    struct event *event = event_new(index, dirs, (uint32_t)(number_bytes + text_bytes + 1));
    char *line = event_line(event);
    if (about && about->partial)
        event->hidden = EVENT_NOT_IN_UPDATES;
    else if (about && about->kind == STORE_EVENT_REWRITE_END)
        event->hidden = EVENT_NOT_IN_EVENTS;
    if (about && dirs)
        memcpy(event->dirs, about->dirs, dirs * sizeof(event->dirs[0]));
    memcpy(line, number, (size_t)number_bytes);
    memcpy(line + number_bytes, text, text_bytes);
    line[number_bytes + text_bytes] = '\n';
    mount_event(n->mount, event);
}

/*
 * A local event, which has no log entry. It may precede the first entry whose events are emitted.
 */
static void put_here(struct node *n, const char *text)
{
    uint64_t from = store_events_from(n->store);
    put(n, n->event_index > from ? n->event_index : from, text, NULL);
}

/* ---- Commands ---- */

static const char *name_of(const struct node *n, uint64_t incarnation)
{
    const struct raft_member *member = raft_config_find(&n->config, incarnation);
    return member ? member->name : "-";
}

static void put_command(struct node *n, const struct store_event *event)
{
    enum { HEAD_BYTES = RAFT_NAME_BYTES + 32 };
    char *text = memory_alloc(HEAD_BYTES + ESCAPE_BYTES * strlen(event->path));
    bool has_path = event->path[0] || event->is_dir;
    char *end = text + snprintf(text, HEAD_BYTES, "%s %s%s", kinds[event->kind],
                                name_of(n, event->node), has_path ? " " : "");
    end = escape_encode(end, event->path, strlen(event->path));
    if (event->is_dir)
        *end++ = '/';
    *end = '\0';
    put(n, event->index, text, event);
    memory_free(text);
}

void event_lines_command(struct node *n, struct store_event *events)
{
    for (const struct store_event *event = events; event && is_wanted(n); event = event->next)
        put_command(n, event);
    store_free_events(events);
}

/* ---- The cluster ---- */

void event_lines_members(struct node *n, uint64_t index)
{
    const struct raft_config *config = &n->config;
    char names[16 + RAFT_MAX_MEMBERS * RAFT_NAME_BYTES];
    struct text t = {.out = names, .bytes = sizeof(names)};
    if (!is_wanted(n))
        return;
    text_add(&t, "members ");
    for (uint32_t i = 0; i < config->count; i++)
        text_add(&t, "%s%s", i ? "," : "", config->members[i].name);
    put(n, index, names, NULL);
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
    if (snapshot_index <= n->event_snapshot)
        return;
    n->event_snapshot = snapshot_index;
    snprintf(text, sizeof(text), "snapshot %s", n->dir.identity.name);
    if (is_wanted(n))
        put_here(n, text);
}
