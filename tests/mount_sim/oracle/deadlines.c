/* SPDX-License-Identifier: MIT */
/* deadlines.c - reads from the history what may have ended a rewrite or committed a change. */
#include "oracle/deadlines.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <string.h>

#include "base/number.h"
#include "cluster/restarts.h"
#include "machine/clock.h"
#include "oracle/delays.h"
#include "oracle/excuses.h"
#include "oracle/holders.h"

enum {
    IDLE_US = 200 * MS,
    SURELY_IDLE_US = 800 * MS,
    LONGEST_REWRITE_US = 1800 * MS,
    TRUNCATION_US = 700 * MS,
};

/* That of a write, a truncation or an fstat: its last. NULL: the daemon has not answered it. */
static const struct call_request *main_request(const struct call *call)
{
    const struct call_request *last =
        list_entry(list_last(&call->requests), const struct call_request, link);
    return last && last->answered_us != NEVER ? last : NULL;
}

/* ---- Rewrites ---- */

/* Its holder begins another value. */
static bool reopens(const struct name_group *group, const struct open_record *file,
                    const struct call *call)
{
    const bool begins_value = call->kind == CALL_OPEN || call->kind == CALL_TRUNCATE;
    return begins_value && call_may_change(call) && group_name(group, call->path) >= 0 &&
           history_has_had(call->process, file);
}

/* The daemon's clock for it starts no earlier. */
static uint64_t beginning_us(const struct use *use, const struct action *since)
{
    const struct call *open = use->call;
    const bool has_deferred =
        (open->flags & O_ACCMODE) == O_WRONLY && !open->file->was_created && !use->may_find_parts;
    if (since)
        return since->call->begin.us;
    return has_deferred ? open->file->opened_us : open->begin.us;
}

static bool is_stopped(int node, uint64_t from_us, uint64_t until_us)
{
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == node && gap->cause == GAP_STOP && gap->began_us <= until_us &&
            gap->gone_us >= from_us)
            return true;
    return false;
}

bool deadlines_keep_rewrite(const struct name_group *group, const struct use *use,
                            const struct action *since)
{
    const struct call *open = use->call;
    const struct open_record *file = open->file;
    if (!use->is_rewrite || !use->last_write || group->has_large_values)
        return false;
    const struct moment end = use->last_write->call->end;
    if (is_stopped(open->node, open->begin.us, end.us) && excused("stop-ends-rewrites"))
        return false;
    uint64_t active_us = since ? since->call->end.us : file->opened_us;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call == open || !call_overlaps(call, open->begin, end))
            continue;
        if (call->file != file) {
            if (reopens(group, file, call))
                return false;
        } else if (call->kind == CALL_FSYNC || call->kind == CALL_LOCK ||
                   (call->result < 0 && call_may_change(call))) {
            return false;
        } else if (call->kind == CALL_WRITE || call->kind == CALL_TRUNCATE) {
            const struct call_request *request = main_request(call);
            if (!request || excess_of(request->read_us, active_us) >= IDLE_US)
                return false;
            raise_to(&active_us, request->answered_us);
        }
    }
    return end.us - beginning_us(use, since) < LONGEST_REWRITE_US;
}

/* Any call on its node may be the writer's, or hold the rewrite's clock. */
static bool is_idle_after(const struct call *write)
{
    const uint64_t until_us = write->end.us + SURELY_IDLE_US;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->node == write->node && call->end.order > write->end.order &&
            call->begin.us <= until_us)
            return false;
    return delays_are_ordinary(write->begin.us, until_us);
}

bool deadlines_have_ended_rewrite(const struct call *write)
{
    bool has_ended = false;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->file != write->file || call->begin.order >= write->begin.order)
            continue;
        if (call->kind == CALL_TRUNCATE && call->length == 0) /* it may begin another */
            has_ended = false;
        else if (call->result >= 0 && call->end.order < write->begin.order)
            has_ended |=
                call->kind == CALL_FSYNC || (call->kind == CALL_WRITE && is_idle_after(call));
    }
    return has_ended;
}

/* ---- Deferred changes ---- */

/* The RELEASE of a program that dies is not waited for. */
static struct moment closed_at(const struct open_record *file)
{
    const struct call *close = file->last_close;
    return close && !close->is_implicit && !close->was_signalled ? close->end : NOT_YET;
}

static bool may_release_lock(const struct call *call)
{
    if (call->kind != CALL_CLOSE)
        return call->kind == CALL_LOCK;
    list_for_each_entry (const struct call, lock, &history.calls, link)
        if (lock->kind == CALL_LOCK && lock->node == call->node)
            return true;
    return false;
}

/* The daemon searches only the closing process and the opener for further descriptors. */
static bool may_count_as_last(const struct call *close)
{
    const struct open_record *file = close->file;
    return close != file->last_close &&
           !holder_keeps(close->process, file, close->begin, close->end) &&
           !holder_keeps(file->open->process, file, close->begin, close->end);
}

static struct moment given_up_at(const struct call *open)
{
    if (open->file)
        return closed_at(open->file);
    return open->was_signalled ? NOT_YET : open->end;
}

/* A change of the file, an unlock, or its holder's read or fsync. */
static bool may_commit(const struct name_group *group, const struct use *use,
                       const struct call *call)
{
    const struct open_record *file = use->call->file;
    const struct action *write = use->first_write;
    const struct moment from = use->call->begin;
    const struct moment until = write && !use->has_failed ? write->call->end : closed_at(file);
    const bool is_same_file = group_name(group, call->path) >= 0;
    if (call->node != use->call->node || call == use->call || call->begin.order > until.order)
        return false;
    if (call->file == file && call->kind == CALL_CLOSE)
        return may_count_as_last(call) && excused("opener-closes-first");
    const bool seeks_end = strcmp(call->name, "lseek") == 0 && call->file &&
                           (~call->file->open->flags & (O_APPEND | O_TRUNC));
    if (call->file == file)
        return seeks_end || (call->kind != CALL_WRITE && call_may_change(call));
    if (call->kind == CALL_OPEN && call_may_change(call) && is_same_file)
        return given_up_at(call).order > from.order;
    if (!call_overlaps(call, from, until))
        return false;
    if (call->kind == CALL_READ || seeks_end)
        return is_same_file && holder_may_be(call, file);
    return may_release_lock(call) || (call_may_change(call) && is_same_file);
}

static bool is_quick(const struct call *write)
{
    const struct call_request *request = main_request(write);
    const bool is_refused_copy = write->result == -EINVAL; /* the program may write another way */
    return request && request->opcode != FUSE_GETXATTR && !write->was_signalled &&
           !is_refused_copy && request->read_us - write->file->opened_us < TRUNCATION_US;
}

/* `cat a > b` in an outage: an fstat of b waits and fails, and so does the close. */
static bool has_only_waited(const struct use *use)
{
    const struct open_record *file = use->call->file;
    if (!file->last_close || file->last_close->result != -EROFS)
        return false;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->file != file || call->kind != CALL_STAT)
            continue;
        const struct call_request *request = main_request(call);
        return call->result == -ETIMEDOUT && request &&
               request->read_us - file->opened_us < IDLE_US &&
               excess_of(file->last_close->begin.us, request->answered_us) < IDLE_US;
    }
    return false;
}

bool deadlines_keep_deferred(const struct name_group *group, const struct use *use)
{
    const struct call *write = NULL;
    if ((use->call->flags & O_ACCMODE) != O_WRONLY || !use->truncation ||
        !use->truncation->is_deferred)
        return false;
    if (use->call->file->was_created) /* it has deferred only if it found another node's file */
        return false;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (may_commit(group, use, call))
            return false;
        if (!write && call->file == use->call->file && call->kind == CALL_WRITE)
            write = call;
    }
    return write ? is_quick(write) : has_only_waited(use);
}
