/* SPDX-License-Identifier: MIT */
/*
 * changes.c - /api/changes?from=INDEX: the changes beneath a token's prefix, from that index on.
 *
 * Each request opens .raft/timed-events@INDEX, reads what is there and closes it. The daemon's ring
 * is the only buffer and the client holds the cursor, so nothing stays open on the mount, and a
 * revoked token gets nothing more. A request without `from` returns only a cursor, or with
 * `recent` all that the ring has.
 *
 * The cursor advances only past events that were read: .status can show an index as applied before
 * its events are in the ring.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "access/events.h"
#include "base/clock.h"
#include "base/thread.h"
#include "http/client_limits.h"
#include "http/monitor.h"
#include "http/mount.h"
#include "http/request.h"

enum { INDEX_DIGITS = 18, CHECK_US = 1000 * 1000 };

struct query {
    uint64_t from;  /* 0: the present */
    bool is_recent; /* earlier changes are not asked for, so none is missed */
    char prefix[KEY_BYTES];
};

struct scan {
    const char *prefix;
    uint64_t last; /* the scan ends after this index, however fast changes arrive */
    uint64_t next; /* the cursor */
    bool missed;
    json_t *changes;
};

static void add_change(struct scan *scan, const struct event *event)
{
    /* A directory above the prefix takes it along when it moves, but its name is no secret. */
    bool above = event->directory && strncmp(event->kind, "moved_", 6) == 0 &&
                 key_is_within(scan->prefix, event->path);
    if (!above && !key_is_within(event->path, scan->prefix))
        return;
    if (json_array_size(scan->changes) == LIMIT_CHANGES) {
        json_array_remove(scan->changes, 0);
        scan->missed = true;
    }
    json_t *by = strcmp(event->node, "-") == 0 ? json_null() : reply_string(event->node);
    json_array_append_new(
        scan->changes,
        json_pack("{s:I, s:I, s:o, s:o, s:o, s:b}", "index", (json_int_t)event->index, "time_ms",
                  (json_int_t)(event->time_ns / 1000000), "kind", reply_string(event->kind), "node",
                  by, "key", reply_string(event->path), "directory", event->directory));
}

static int scan_events(struct scan *scan, struct events *events)
{
    struct event event;
    int status;
    while ((status = events_next(events, &event)) == 0) {
        if (!event.path) {
            scan->missed = true;
            scan->next = event.index > scan->next ? event.index : scan->next;
        } else if (event.index > scan->last) {
            scan->next = event.index;
            break;
        } else {
            scan->next = event.index + 1;
            add_change(scan, &event);
        }
    }
    return status == -EAGAIN ? 0 : status;
}

static int read_applied_index(int root, uint64_t *index)
{
    struct facts facts;
    int status = mount_read_facts(root, &facts);
    if (status == 0)
        *index = strtoull(facts_get(&facts, "applied_index"), NULL, 10);
    return status;
}

/* The open starts the daemon's recording, so it precedes the reading of the index. */
static int start_at_present(int root, struct scan *scan)
{
    int fd = openat(root, ".raft/events", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int status = read_applied_index(root, &scan->last);
    scan->next = scan->last + 1;
    close(fd);
    return status;
}

static int continue_at_cursor(int root, struct scan *scan)
{
    struct events events;
    int status = read_applied_index(root, &scan->last);
    if (status < 0)
        return status;
    if (scan->next > scan->last + 1) { /* the cursor is another node's or another cluster's */
        scan->missed = true;
        return start_at_present(root, scan);
    }
    status = events_open_timed(&events, root, scan->next);
    if (status < 0)
        return status;
    status = scan_events(scan, &events);
    events_close(&events);
    return status;
}

static struct reply read_changes(int root, void *argument)
{
    const struct query *query = argument;
    struct scan scan = {.prefix = query->prefix, .next = query->from, .changes = json_array()};
    int status = query->from ? continue_at_cursor(root, &scan) : start_at_present(root, &scan);
    if (status < 0) {
        json_decref(scan.changes);
        return mount_failure(".raft/events", -status);
    }
    return reply_json(json_pack("{s:I, s:b, s:o}", "next", (json_int_t)scan.next, "missed",
                                scan.missed && !query->is_recent, "changes", scan.changes));
}

static struct reply start_recording(int root, void *)
{
    const int status = start_at_present(root, &(struct scan){});
    return status < 0 ? mount_failure(".raft/events", -status) : (struct reply){};
}

/*
 * The daemon stops recording once its ring has wrapped since the last reader, and a new daemon has
 * not begun. A descriptor that stayed open would make umount(8) fail.
 */
static void *keep_recording(void *)
{
    for (;; clock_sleep_us(CHECK_US)) {
        if (!monitor_has_leader(&(uint64_t){}))
            continue;
        struct reply failure = mount_call(MOUNT_KEYS, start_recording, nullptr, 0);
        reply_free(&failure);
    }
    return nullptr;
}

void changes_record(void)
{
    thread_start_detached("changes", keep_recording, nullptr);
}

struct reply serve_changes(const struct request *request)
{
    struct query query = {0};
    const char *from = request_parameter(request, "from");
    if (from) {
        size_t digits = strspn(from, "0123456789");
        query.from = strtoull(from, NULL, 10);
        if (from[digits] != '\0' || digits > INDEX_DIGITS || query.from == 0)
            return reply_line(400, "from must be a log index, such as an earlier reply's next");
    }
    query.is_recent = !from && request_parameter(request, "recent");
    query.from += query.is_recent;
    snprintf(query.prefix, sizeof(query.prefix), "%s", request->grant.prefix);
    return mount_call(MOUNT_KEYS, read_changes, &query, sizeof(query));
}
