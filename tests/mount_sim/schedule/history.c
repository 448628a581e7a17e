/* SPDX-License-Identifier: MIT */
/* history.c - questions about the history. actor.c records it. */
#include "schedule/history.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "machine/clock.h"

enum { TEXTS = 4, TEXT_BYTES = 160 };

struct history history;

void history_init(const struct schedule *schedule)
{
    history = (struct history){.schedule = schedule, .rested = NOT_YET};
    list_init(&history.processes);
    list_init(&history.files);
    list_init(&history.calls);
}

struct moment history_now(void)
{
    static uint64_t order;
    return (struct moment){++order, clock_us};
}

const struct process_record *history_session(const struct process_record *process, struct moment at)
{
    return process->left_session.order <= at.order ? process : process->first_session;
}

bool history_descends(const struct process_record *process, const struct process_record *ancestor)
{
    while (process && process != ancestor)
        process = process->parent;
    return process != NULL;
}

bool history_has_had(const struct process_record *process, const struct open_record *file)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file && call->process == process)
            return true;
    return false;
}

const char *call_path(const struct call *call, int index)
{
    if (!call->transaction)
        return index == 0 ? call->path : index == 1 ? call->new_path : NULL;
    transaction_for_each (line, call->transaction) {
        if (index-- == 0)
            return line->path;
        if (line->new_path && index-- == 0)
            return line->new_path;
    }
    return NULL;
}

bool call_names(const struct call *call, const char *path)
{
    const char *named;
    for (int i = 0; (named = call_path(call, i)); i++)
        if (strcmp(named, path) == 0)
            return true;
    return false;
}

static bool has_line_from(const struct transaction_call *transaction, enum line_kind first)
{
    transaction_for_each (line, transaction)
        if (line->kind >= first)
            return true;
    return false;
}

bool call_may_remove(const struct call *call)
{
    if (call->transaction)
        return has_line_from(call->transaction, LINE_DELETE);
    return call->kind == CALL_RENAME || call->kind == CALL_UNLINK || call->kind == CALL_RMDIR;
}

static bool opens_to_change(const struct call *open)
{
    return (open->flags & O_ACCMODE) != O_RDONLY || (open->flags & (O_CREAT | O_TRUNC));
}

bool call_may_change(const struct call *call)
{
    switch (call->kind) {
    case CALL_OPEN:
        return opens_to_change(call);
    case CALL_CLOSE:
        return opens_to_change(call->file->open);
    case CALL_TRANSACTION:
        return has_line_from(call->transaction, LINE_PUT);
    case CALL_READ:
    case CALL_LIST:
    case CALL_STAT:
    case CALL_OTHER_READ:
        return false;
    case CALL_WRITE:
    case CALL_TRUNCATE:
    case CALL_FSYNC:
    case CALL_RENAME:
    case CALL_UNLINK:
    case CALL_LINK:
    case CALL_MKDIR:
    case CALL_RMDIR:
    case CALL_ALLOCATE:
    case CALL_SET_ATTRIBUTE:
    case CALL_LOCK:
    case CALL_OTHER_CHANGE:
        break;
    }
    return true;
}

bool call_overlaps(const struct call *call, struct moment from, struct moment until)
{
    return call->begin.order < until.order && call->end.order > from.order;
}

static char *next_text(void)
{
    static char texts[TEXTS][TEXT_BYTES];
    static unsigned used;
    return texts[used++ % TEXTS];
}

const char *call_text(const struct call *call)
{
    char *text = next_text();
    snprintf(text, TEXT_BYTES, "%s's %s%s%s on n%d", call->thread, call->name,
             call->path ? " of " : "", call->path ? call->path : "", call->node + 1);
    return text;
}

const char *result_text(int64_t result)
{
    if (result < 0 && strerrorname_np((int)-result))
        return strerrorname_np((int)-result);
    char *text = next_text();
    snprintf(text, TEXT_BYTES, "%jd", (intmax_t)result);
    return text;
}
