/* SPDX-License-Identifier: MIT */
/* holders.c - reads the records of descriptors. */
#include "oracle/holders.h"

#include <errno.h>
#include <fcntl.h>

#include "oracle/delays.h"
#include "oracle/excuses.h"

static bool is_easy_to_examine(const struct process_record *process)
{
    const struct task_obstacles *obstacles = &process->obstacles;
    return !obstacles->visibility && !obstacles->blocks_until_us && !obstacles->padding;
}

/* The daemon lets a caller pass that it cannot see at all. */
bool holder_may_be(const struct call *call, const struct open_record *file)
{
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (d->process == call->process && d->since.order < call->end.order)
            return true;
    return call->process->obstacles.visibility == TASK_FOREIGN && call->node == file->open->node;
}

bool holder_keeps(const struct process_record *process, const struct open_record *file,
                  struct moment from, struct moment until)
{
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (d->process == process && d->since.order < from.order &&
            (!d->close || d->close->begin.order > until.order))
            return true;
    return false;
}

bool holder_has_written(const struct open_record *file, struct moment by)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file && call->kind == CALL_WRITE && call->begin.order < by.order)
            return true;
    return false;
}

bool holder_writes_during(const struct open_record *file, const struct call *call)
{
    list_for_each_entry (const struct call, write, &history.calls, link)
        if (write->file == file && write->kind == CALL_WRITE &&
            call_overlaps(write, call->begin, call->end))
            return true;
    return false;
}

bool holder_has_rival_creator(const struct call *open, const struct call *call)
{
    list_for_each_entry (const struct call, other, &history.calls, link)
        if (other->kind == CALL_OPEN && (other->flags & O_CREAT) && other->node != open->node &&
            call_names(other, open->path) &&
            other->begin.us <= call->end.us + delays_longest_us() &&
            (!other->file || holder_last_gone(other->file).order > open->begin.order))
            return true;
    return false;
}

bool holder_has_left_claim(const struct call *call)
{
    return call->result == -EINTR && call->kind == CALL_OPEN && (call->flags & O_CREAT) &&
           (call->flags & O_TRUNC) && holder_has_rival_creator(call, call) &&
           excused("creator-killed");
}

struct moment holder_last_gone(const struct open_record *file)
{
    struct moment last = file->open->end;
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link) {
        const struct moment closed = d->close ? d->close->end : NOT_YET;
        last = closed.order > last.order ? closed : last;
    }
    return file->descriptors ? NOT_YET : last;
}

/* /proc shows no handles, so the daemon may confuse it with another one that writes. */
static bool has_lookalike(const struct call *call, const struct open_record *file)
{
    list_for_each_entry (const struct open_record, other, &history.files, link)
        if (other != file && other->open->node == call->node && call_may_change(other->open) &&
            call_overlaps(call, other->open->begin, holder_last_gone(other)))
            return true;
    return false;
}

bool holder_surely_is(const struct call *call, const struct open_record *file)
{
    const struct call *open = file->open;
    if (!holder_keeps(call->process, file, call->begin, call->end) || call->was_signalled ||
        !is_easy_to_examine(call->process) || !is_easy_to_examine(open->process))
        return false;
    return call->process == open->process ? call->thread == open->thread
                                          : !has_lookalike(call, file);
}
