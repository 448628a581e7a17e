/* SPDX-License-Identifier: MIT */
#include "fuse/request/rewalk_record.h"

#include "fuse/keeper/ledger.h"
#include "fuse/request/request.h"

static uint64_t walker_of(const struct ledger_request *request)
{
    return (uint64_t)request_walker_of((pid_t)request->in.pid);
}

static struct ledger_rewalk *slot_of(struct mount *m, uint64_t walker)
{
    return &m->ledger->head->rewalks[walker % LEDGER_REWALKS];
}

static void record(struct mount *m, uint64_t walker, uint64_t given_by)
{
    struct ledger_rewalk *slot = slot_of(m, walker);
    ledger_publish(&slot->walker, 0);
    *slot = (struct ledger_rewalk){.given_by = given_by,
                                   .stale = last_walk_peek(&m->requests->retried, walker),
                                   .index = last_walk_peek(&m->requests->retried_at, walker),
                                   .looked = last_walk_peek(&m->requests->looked, walker)};
    ledger_publish(&slot->walker, walker);
}

/* Only this daemon knows that it must refuse a walk that has passed a closed directory. */
void rewalk_record_note(struct mount *m, const struct ledger_request *request, int error)
{
    const uint64_t walker = walker_of(request), unique = request->in.unique;
    struct ledger_rewalk *slot = slot_of(m, walker);
    const bool has_begun = slot->walker == walker && !slot->used_by;
    const bool runs = last_walk_peek(&m->requests->retried, walker);
    if (runs && !last_walk_peek(&m->requests->refused, walker))
        record(m, walker, has_begun && error != -ESTALE ? slot->given_by : unique);
    else if (has_begun && !runs)
        ledger_publish(&slot->used_by, unique);
    else if (slot->walker == walker)
        ledger_publish(&slot->walker, 0);
}

/* A request that the takeover fails ends its walk. */
static bool goes_on(const struct ledger_rewalk *was, const struct ledger_request *unanswered,
                    size_t count)
{
    bool has_ended = was->used_by != 0;
    for (size_t i = 0; i < count; i++) {
        const struct ledger_request *r = &unanswered[i];
        if (walker_of(r) != was->walker)
            continue;
        if (r->in.unique == was->given_by || r->attempt != LEDGER_FIRST_TRY ||
            !ledger_is_repeatable(r))
            return false;
        has_ended = has_ended && r->in.unique != was->used_by;
    }
    return !has_ended;
}

void rewalk_record_restore(struct mount *m, const struct ledger_head *earlier,
                           const struct ledger_request *unanswered, size_t count)
{
    for (unsigned i = 0; i < LEDGER_REWALKS; i++) {
        const struct ledger_rewalk *was = &earlier->rewalks[i];
        if (!was->walker || !goes_on(was, unanswered, count))
            continue;
        last_walk_note(&m->requests->retried, was->walker, was->stale);
        last_walk_note(&m->requests->retried_at, was->walker, was->index);
        last_walk_note(&m->requests->looked, was->walker, was->looked);
        if (m->ledger)
            record(m, was->walker, 0);
    }
}
