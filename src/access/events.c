/* SPDX-License-Identifier: MIT */
#include "access/events.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/escape.h"

enum { READ_BYTES = 64 * 1024 };

int events_open_file(struct events *events, int root, const char *name)
{
    *events = (struct events){.fd = openat(root, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC)};
    return events->fd < 0 ? -errno : 0;
}

int events_open(struct events *events, int root, uint64_t from)
{
    char name[48];
    snprintf(name, sizeof(name), ".raft/events@%" PRIu64, from);
    return events_open_file(events, root, name);
}

int events_open_timed(struct events *events, int root, uint64_t from)
{
    char name[48];
    snprintf(name, sizeof(name), ".raft/timed-events@%" PRIu64, from);
    const int status = events_open_file(events, root, name);
    events->is_timed = true;
    return status;
}

void events_close(struct events *events)
{
    close(events->fd);
    array_free(&events->text);
}

/* `INDEX KIND NODE PATH`, or `compacted INDEX`. False for an event of the cluster. */
static bool parse(char *line, struct event *event)
{
    char *save, *first = strtok_r(line, " ", &save), *kind = strtok_r(NULL, " ", &save);
    char *node = strtok_r(NULL, " ", &save), *path = strtok_r(NULL, " ", &save);
    if (kind && strcmp(first, "compacted") == 0) {
        *event = (struct event){.index = strtoull(kind, NULL, 10)};
        return true;
    }
    if (!kind || !node || !path)
        return false;
    *event = (struct event){.index = strtoull(first, NULL, 10), .kind = kind, .node = node};
    size_t bytes = strlen(path);
    if (!escape_decode(path, &bytes)) {
        event->index++; /* it counts as missed */
        return true;
    }
    event->directory = bytes > 0 && path[bytes - 1] == '/';
    path[bytes - event->directory] = '\0';
    event->path = path + (*path == '/');
    return true;
}

static int read_more(struct events *events)
{
    struct array *text = &events->text;
    if (text->data)
        memmove(text->data, text->data + events->taken, text->bytes - events->taken);
    text->bytes -= events->taken;
    events->taken = 0;
    ssize_t got = read(events->fd, array_extend(text, READ_BYTES), READ_BYTES);
    text->bytes -= READ_BYTES;
    if (got <= 0)
        return got < 0 ? -errno : -ENOTCONN; /* the stream ends only when the daemon does */
    text->bytes += (size_t)got;
    return 0;
}

int events_next(struct events *events, struct event *event)
{
    for (;;) {
        size_t left = events->text.bytes - events->taken;
        char *line = left ? events->text.data + events->taken : NULL;
        char *end = line ? memchr(line, '\n', left) : NULL;
        if (end) {
            *end = '\0';
            events->taken += (size_t)(end + 1 - line);
            const int64_t time_ns = events->is_timed ? strtoll(line, &line, 10) : 0;
            if (parse(line, event)) {
                event->time_ns = time_ns;
                return 0;
            }
        } else {
            int status = read_more(events);
            if (status < 0)
                return status;
        }
    }
}
