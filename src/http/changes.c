/* SPDX-License-Identifier: MIT */
/*
 * changes.c - /api/changes?from=INDEX: the changes beneath a token's prefix, from that index on.
 *
 * Each request opens .raft/events@INDEX, reads what is there and closes it. The daemon's ring is
 * the only buffer and the client holds the cursor, so nothing stays open on the mount, and a
 * revoked token gets nothing more. A request without `from` returns only a cursor.
 *
 * The cursor advances only past events that were read: .status can show an index as applied before
 * its events are in the ring.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/escape.h"
#include "http/client_limits.h"
#include "http/mount.h"
#include "http/request.h"

enum { INDEX_DIGITS = 18, READ_BYTES = 128 * 1024 };

struct query {
    uint64_t from; /* 0: the present */
    char prefix[KEY_BYTES];
};

struct scan {
    const char *prefix;
    uint64_t last; /* the scan ends after this index, however fast changes arrive */
    uint64_t next; /* the cursor */
    bool ended;
    bool missed;
    json_t *changes;
};

static void add_change(struct scan *scan, uint64_t index, const char *kind, const char *node,
                       char *path)
{
    size_t bytes = strlen(path);
    if (!escape_decode(path, &bytes)) {
        scan->missed = true;
        return;
    }
    bool directory = bytes > 0 && path[bytes - 1] == '/';
    path[bytes - directory] = '\0';
    path += *path == '/';
    /* A directory above the prefix takes it along when it moves, but its name is no secret. */
    bool above = directory && strncmp(kind, "moved_", 6) == 0 && key_is_within(scan->prefix, path);
    if (!above && !key_is_within(path, scan->prefix))
        return;
    if (json_array_size(scan->changes) == LIMIT_CHANGES) {
        json_array_remove(scan->changes, 0);
        scan->missed = true;
    }
    json_t *by = strcmp(node, "-") == 0 ? json_null() : reply_string(node);
    json_array_append_new(scan->changes,
                          json_pack("{s:I, s:o, s:o, s:o, s:b}", "index", (json_int_t)index, "kind",
                                    reply_string(kind), "node", by, "key", reply_string(path),
                                    "directory", directory));
}

/* `INDEX KIND NODE PATH`, or `compacted INDEX`. Events of the cluster have no path. */
static void scan_line(struct scan *scan, char *line)
{
    char *save, *first = strtok_r(line, " ", &save), *kind = strtok_r(NULL, " ", &save);
    char *node = strtok_r(NULL, " ", &save), *path = strtok_r(NULL, " ", &save);
    if (kind && strcmp(first, "compacted") == 0) {
        uint64_t from = strtoull(kind, NULL, 10);
        scan->missed = true;
        scan->next = from > scan->next ? from : scan->next;
    } else if (kind && node && path) {
        uint64_t index = strtoull(first, NULL, 10);
        scan->ended = index > scan->last;
        scan->next = scan->ended ? index : index + 1;
        if (!scan->ended)
            add_change(scan, index, kind, node, path);
    }
}

static int scan_events(struct scan *scan, int fd)
{
    struct array text = {0};
    int status = 0;
    while (status == 0 && !scan->ended) {
        size_t before = text.bytes;
        status = mount_read(fd, &text, READ_BYTES);
        if (status == 0 && text.bytes == before)
            status = -ENOTCONN; /* the stream ends only when the daemon does */
        char *line = text.data, *end;
        while (!scan->ended && (end = memchr(line, '\n', text.bytes))) {
            *end = '\0';
            scan_line(scan, line);
            text.bytes -= (size_t)(end + 1 - line);
            line = end + 1;
        }
        memmove(text.data, line, text.bytes);
    }
    array_free(&text);
    return status == -EAGAIN ? 0 : status;
}

static int read_applied_index(int root, uint64_t *index)
{
    struct facts *facts = memory_alloc(sizeof(*facts));
    int status = mount_read_facts(root, facts);
    if (status == 0)
        *index = strtoull(facts_get(facts, "applied_index"), NULL, 10);
    memory_free(facts);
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
    char name[48];
    int status = read_applied_index(root, &scan->last);
    if (status < 0)
        return status;
    if (scan->next > scan->last + 1) { /* the cursor is another node's or another cluster's */
        scan->missed = true;
        return start_at_present(root, scan);
    }
    snprintf(name, sizeof(name), ".raft/events@%" PRIu64, scan->next);
    int fd = openat(root, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    status = scan_events(scan, fd);
    close(fd);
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
                                scan.missed, "changes", scan.changes));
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
    snprintf(query.prefix, sizeof(query.prefix), "%s", request->grant.prefix);
    return mount_call(MOUNT_KEYS, read_changes, &query, sizeof(query));
}
