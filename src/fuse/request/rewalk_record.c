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

static void record(struct mount *m, uint64_t walker)
{
    const uint64_t stale = walk_peek(&m->requests.retried, walker);
    if (!stale)
        return;
    struct ledger_rewalk *slot = slot_of(m, walker);
    if (slot->walker != walker)
        ledger_publish(&slot->walker, 0);
    slot->index = walk_peek(&m->requests.retried_at, walker);
    slot->looked = walk_peek(&m->requests.looked, walker);
    slot->stale = stale;
    ledger_publish(&slot->walker, walker);
}

void rewalk_record_note(struct mount *m, const struct ledger_request *request)
{
    record(m, walker_of(request));
}

void rewalk_record_clear_ended(struct mount *m, const struct ledger_request *request)
{
    const uint64_t walker = walker_of(request);
    struct ledger_rewalk *slot = slot_of(m, walker);
    if (slot->walker == walker && !walk_peek(&m->requests.retried, walker))
        ledger_publish(&slot->walker, 0);
}

void rewalk_record_restore(struct mount *m, const struct ledger_head *earlier)
{
    for (unsigned i = 0; i < LEDGER_REWALKS; i++) {
        const struct ledger_rewalk *was = &earlier->rewalks[i];
        if (!was->walker)
            continue;
        walk_note(&m->requests.retried, was->walker, was->stale);
        walk_note(&m->requests.retried_at, was->walker, was->index);
        walk_note(&m->requests.looked, was->walker, was->looked);
        if (m->ledger)
            record(m, was->walker);
    }
}
