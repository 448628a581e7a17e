/* SPDX-License-Identifier: MIT */
/*
 * waits.c - without faults, a request on a file waits only for a rewrite that is in progress.
 *
 * "Whole values" in docs/reference/consistency.md says what waits, and when a rewrite ends. Each
 * moment of a long request must lie in a rewrite that may hold it up, or just after one. Locks and
 * buffered volumes have waits of their own, so runs with those are not judged.
 */
#include <fcntl.h>
#include <linux/fuse.h>

#include "base/array_items.h"
#include "base/number.h"
#include "machine/clock.h"
#include "oracle/actions.h"
#include "oracle/deadlines.h"
#include "oracle/delays.h"
#include "oracle/holders.h"
#include "schedule/outcome.h"
#include "schedule/schedule.h"

enum { IDLE_US = 300 * MS, LONGEST_REWRITE_US = 2050 * MS }; /* with one tick */
enum { OVERDUE_US = 2500 * MS }; /* until the leader has ended a claim */

/* A rewrite or a transaction that may have held up others at these times. */
struct blocker {
    const struct call *call; /* its open, or the transaction */
    uint64_t from_us, until_us;
};

static struct array blockers;

/* ---- When rewrites have ended ---- */

static bool is_rewrite(const struct open_record *file)
{
    if (file->open->flags & O_APPEND)
        return false;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file && call->kind == CALL_TRUNCATE && call->length == 0)
            return true;
    return file->open->flags & (O_TRUNC | O_EXCL);
}

static const struct call *first_write(const struct open_record *file)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file && call->kind == CALL_WRITE && call->result > 0)
            return call;
    return NULL;
}

/* Its holder's open or truncation for another value makes it start afresh with its next write. */
static bool may_start_afresh(const struct open_record *file)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if ((call->kind == CALL_OPEN || call->kind == CALL_TRUNCATE || call->transaction) &&
            call->file != file && holder_may_be(call, file) &&
            (call->transaction || call_may_change(call)))
            return true;
    return false;
}

/* Its later writes may wait for other rewrites. That is judged by itself, and does not count. */
static uint64_t waited_us(const struct open_record *file, const struct call *first)
{
    uint64_t sum_us = 0;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->file == file && call->kind == CALL_WRITE &&
            call->begin.order > first->end.order &&
            call->end.us - call->begin.us > delays_longest_us())
            sum_us += call->end.us - call->begin.us;
    return sum_us;
}

static uint64_t early_end_us(const struct open_record *file, const struct call *write)
{
    uint64_t end_us = write->end.us + LONGEST_REWRITE_US + waited_us(file, write);
    uint64_t active_us = write->begin.us;
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (call->end.order < write->begin.order || !holder_may_be(call, file))
            continue;
        if (call->begin.us > active_us + IDLE_US + delays_longest_us())
            break;
        raise_to(&active_us, call->end.us);
        const bool is_large = call->kind == CALL_WRITE && call->offset >= WHOLE_VALUE_BYTES;
        if (call->file == file && call->result >= 0 && call->begin.order >= write->begin.order &&
            (call->kind == CALL_FSYNC || is_large))
            end_us = min_of(end_us, call->end.us);
    }
    return min_of(end_us, active_us + IDLE_US);
}

static uint64_t end_us_of(const struct open_record *file)
{
    const struct call *write = first_write(file);
    const uint64_t closed_us = min_of(holder_last_gone(file).us, clock_us);
    return write && !may_start_afresh(file) ? min_of(closed_us, early_end_us(file, write))
                                            : closed_us;
}

static void add_blocker(const struct call *call, uint64_t until_us)
{
    *array_add(struct blocker, &blockers) =
        (struct blocker){call, call->begin.us, until_us + delays_longest_us()};
}

static void find_blockers(void)
{
    list_for_each_entry (const struct call, call, &history.calls, link) {
        if (holder_has_left_claim(call))
            add_blocker(call, call->end.us + OVERDUE_US);
        else if (call->kind == CALL_OPEN && call->file && is_rewrite(call->file))
            add_blocker(call, end_us_of(call->file));
        else if (call->transaction ||
                 (call->kind == CALL_OPEN && call_may_change(call) && !call->file))
            add_blocker(call, call->end.us);
    }
}

/* ---- What may wait ---- */

/* A truncation of its node may be queued behind other nodes' rewrites, and others wait for that. */
static bool may_meet_truncation(const struct call *call)
{
    list_for_each_entry (const struct open_record, file, &history.files, link) {
        const struct call *write = first_write(file);
        if (file->open->node == call->node && (file->open->flags & O_TRUNC) &&
            file->open->begin.order < call->end.order &&
            (!write || write->end.order > call->begin.order))
            return true;
    }
    return false;
}

static bool may_wait(const struct call *call, const struct call_request *request)
{
    if (may_meet_truncation(call))
        return true;
    switch (request->opcode) {
    case FUSE_OPEN:
        return !(call->flags & O_APPEND) || (call->flags & (O_RDWR | O_TRUNC));
    case FUSE_READ:
        return call->offset == 0;
    case FUSE_WRITE:
    case FUSE_COPY_FILE_RANGE:
    case FUSE_SETATTR:
        return call->transaction || (call->file && is_rewrite(call->file));
    default:
        return false;
    }
}

/* A transaction also waits for the changes of any file that was closed. */
static bool may_block(const struct blocker *blocker, const struct call *call)
{
    const struct open_record *file = blocker->call->file;
    if (blocker->call == call || (file && file == call->file))
        return false;
    if (file && !call_may_change(call) && holder_surely_is(call, file))
        return false;
    return call->transaction || paths_are_connected(call->path, blocker->call->path);
}

static uint64_t justified_until_us(const struct call *call, const struct call_request *request)
{
    uint64_t until_us = request->read_us + delays_longest_us();
    if (request->answered_us <= until_us || !may_wait(call, request))
        return until_us;
    array_for_each (const struct blocker, blocker, &blockers) /* by their beginning */
        if (blocker->from_us <= until_us && may_block(blocker, call))
            raise_to(&until_us, blocker->until_us);
    return until_us;
}

/* ---- The topic ---- */

static bool has_other_waits(void)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->kind == CALL_LOCK || call->kind == CALL_OTHER_CHANGE ||
            (call->path && schedule_is_buffered(history.schedule, call->path)))
            return true;
    list_for_each_entry (const struct process_record, process, &history.processes, link)
        if (process->obstacles.blocks_until_us)
            return true;
    return false;
}

static void judge_call(const struct call *call)
{
    list_for_each_entry (const struct call_request, request, &call->requests, link) {
        if (request->answered_us == NEVER || request->read_us == NEVER ||
            !delays_are_ordinary(0, request->answered_us))
            continue;
        const uint64_t until_us = justified_until_us(call, request);
        if (request->answered_us > until_us)
            fail("a request has waited for no rewrite: the %s of %s, for %ju ms too long",
                 kernel_opcode_name(request->opcode), call_text(call),
                 (uintmax_t)(request->answered_us - until_us) / MS);
    }
}

static void judge(void)
{
    if (has_other_waits())
        return;
    find_blockers();
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call->path)
            judge_call(call);
}

const struct topic waits_topic = {.judge = judge};
