/* SPDX-License-Identifier: MIT */
#include "fuse/special/event_line.h"

#include <stdio.h>
#include <string.h>

#include "base/escape.h"
#include "base/memory.h"

static const char *const kinds[] = {
    [STORE_EVENT_CREATE] = "create",           [STORE_EVENT_MODIFY] = "modify",
    [STORE_EVENT_ATTRIB] = "attrib",           [STORE_EVENT_DELETE] = "delete",
    [STORE_EVENT_MOVED_FROM] = "moved_from",   [STORE_EVENT_MOVED_TO] = "moved_to",
    [STORE_EVENT_SESSION_END] = "session_end", [STORE_EVENT_REWRITE_END] = "rewrite",
};

static struct event *new_line(uint64_t index, uint32_t dir_count, const char *text)
{
    char number[24];
    int number_bytes = snprintf(number, sizeof(number), "%ju ", (uintmax_t)index);
    size_t text_bytes = strlen(text);
    struct event *event = event_new(index, dir_count, (uint32_t)(number_bytes + text_bytes + 1));
    char *line = event_line(event);
    memcpy(line, number, (size_t)number_bytes);
    memcpy(line + number_bytes, text, text_bytes);
    line[number_bytes + text_bytes] = '\n';
    return event;
}

struct event *event_line_of_text(uint64_t index, const char *text)
{
    return new_line(index, 0, text);
}

struct event *event_line_of_change(const struct store_event *change, const char *node)
{
    if (change->kind == STORE_EVENT_LOST) {
        struct event *lost = event_new(change->index, 0, 0);
        lost->hidden = EVENT_LOST;
        return lost;
    }
    size_t head_bytes = strlen(node) + 32, path_bytes = strlen(change->path);
    char *text = memory_alloc(head_bytes + ESCAPE_BYTES * path_bytes);
    bool has_path = path_bytes || change->is_dir;
    char *end = text + snprintf(text, head_bytes, "%s %s%s", kinds[change->kind], node,
                                has_path ? " " : "");
    end = escape_encode(end, change->path, path_bytes);
    if (change->is_dir)
        *end++ = '/';
    *end = '\0';
    struct event *event = new_line(change->index, change->dir_count, text);
    memory_free(text);
    event->time_ns = change->time_ns;
    if (change->partial)
        event->hidden = EVENT_NOT_IN_UPDATES;
    else if (change->kind == STORE_EVENT_REWRITE_END)
        event->hidden = EVENT_NOT_IN_EVENTS;
    memcpy(event->dirs, change->dirs, change->dir_count * sizeof(event->dirs[0]));
    return event;
}
