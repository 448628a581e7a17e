/* SPDX-License-Identifier: MIT */
#include "store/apply/events.h"

#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "store/apply/change_set.h"
#include "store/tables/credentials.h"
#include "store/tables/paths.h"

/* Beyond either, the rest of a batch has no events, and its readers are told so. */
enum {
    BATCH_BYTES = 16 * 1024 * 1024, /* four times the mount's ring, so they would be lost anyway */
    BATCH_LOOKUPS = 128 * 1024,     /* one write to a file with deep links may take 32,000 */
};

static bool is_wanted(const struct txn *t)
{
    return t->changes && t->changes->next_event;
}

/* No path: that of the root directory, or there is none. */
static void append(struct txn *t, const struct store_event *head, const struct path *path)
{
    char client[STORE_CREDENTIAL_NAME_BYTES + 1];
    credentials_name_in(t, head->node, client);
    size_t client_bytes = strlen(client) + 1;
    uint32_t dirs = path ? path->dir_count : 0;
    size_t path_bytes = path ? PATH_MAX - path->start : 1;
    size_t bytes = sizeof(*head) + dirs * sizeof(head->dirs[0]) + path_bytes + client_bytes;
    struct store_event *event = memory_alloc(bytes);
    t->changes->event_bytes += bytes;
    *event = *head;
    event->index = t->index;
    event->time_ns = t->stamp;
    event->dir_count = dirs;
    char *text = (char *)&event->dirs[dirs];
    if (path)
        memcpy(event->dirs, path->dirs, dirs * sizeof(event->dirs[0]));
    memcpy(text, path ? path->text + path->start : "", path_bytes);
    event->path = text;
    event->client = memcpy(text + path_bytes, client, client_bytes);
    *t->changes->next_event = event;
    t->changes->next_event = &event->next;
    t->changes->last_event = event;
}

static void note_loss(struct txn *t)
{
    const struct store_event *last = t->changes->last_event;
    if (!last || last->kind != STORE_EVENT_LOST)
        append(t, &(struct store_event){.kind = STORE_EVENT_LOST}, NULL);
}

static void add(struct txn *t, const struct store_change *change, enum store_event_kind kind,
                const struct store_name *name, uint32_t mode)
{
    struct path path;
    struct store_event head = {
        .kind = kind, .node = change->node, .is_dir = S_ISDIR(mode), .partial = change->partial};
    if (t->changes->event_bytes > BATCH_BYTES || t->changes->event_lookups > BATCH_LOOKUPS) {
        note_loss(t);
    } else if (change->ino == STORE_ROOT_INO) {
        append(t, &head, NULL);
    } else if (name->bytes) {
        if (paths_of_name(t->sql, name, t->changes->last_event, &path))
            append(t, &head, &path);
        t->changes->event_lookups += path.lookups;
    }
}

void events_note(struct txn *t)
{
    if (t->changes)
        t->changes->quiet_after = t->index;
}

void events_add(struct txn *t, const struct store_change *change)
{
    uint32_t mode = change->attr.mode;
    events_note(t);
    if (!is_wanted(t))
        return;
    switch (change->kind) {
    case STORE_CHANGE_INODE:
        break;
    case STORE_CHANGE_REWRITE_END:
        add(t, change, STORE_EVENT_REWRITE_END, &change->name, mode);
        break;
    case STORE_CHANGE_WRITE:
        add(t, change, STORE_EVENT_MODIFY, &change->name, mode);
        break;
    case STORE_CHANGE_ATTRIB:
        add(t, change, STORE_EVENT_ATTRIB, &change->name, mode);
        break;
    case STORE_CHANGE_LINK:
        add(t, change, STORE_EVENT_CREATE, &change->name, mode);
        break;
    case STORE_CHANGE_UNLINK:
        add(t, change, STORE_EVENT_DELETE, &change->name, mode);
        break;
    case STORE_CHANGE_MOVE:
    case STORE_CHANGE_EXCHANGE:
        add(t, change, STORE_EVENT_MOVED_FROM, &change->from, mode);
        add(t, change, STORE_EVENT_MOVED_TO, &change->name, mode);
        break;
    }
    if (change->kind == STORE_CHANGE_EXCHANGE) {
        add(t, change, STORE_EVENT_MOVED_FROM, &change->name, change->other_mode);
        add(t, change, STORE_EVENT_MOVED_TO, &change->from, change->other_mode);
    }
}

void events_add_session_end(struct txn *t, uint64_t node)
{
    events_note(t);
    if (is_wanted(t))
        append(t, &(struct store_event){.kind = STORE_EVENT_SESSION_END, .node = node}, NULL);
}

void store_free_events(struct store_event *events)
{
    while (events) {
        struct store_event *next = events->next;
        memory_free(events);
        events = next;
    }
}
