/* SPDX-License-Identifier: MIT */
#include "node/duties/delegation_return.h"

#include "base/clock.h"
#include "base/map.h"
#include "fuse/mount.h"
#include "store/buffering/buffering.h"

enum { RETRY_US = 100 * 1000 };

/* Number 0: there is none. */
static struct store_delegation find_own(struct store *store)
{
    struct array found = {0};
    struct store_delegation own = {0};
    store_list_delegations(store, &found);
    const struct store_buffering *all = (const struct store_buffering *)found.data;
    for (size_t i = 0; i < found.bytes / sizeof(*all) && !own.number; i++)
        own = all[i].own;
    array_free(&found);
    return own;
}

static void on_returned(struct backend_change *change, int status,
                        const struct store_result *result)
{
    struct delegation_return *f = map_entry(change, struct delegation_return, change);
    f->is_sent = false;
    f->retry_us = status < 0 || result->status < 0 ? clock_mono_us() + RETRY_US : 0;
}

uint64_t delegation_return_pump(struct delegation_return *f, struct store *store,
                                struct changes *changes, uint64_t now_us)
{
    const uint64_t version = store_buffering_version(store);
    if (f->is_sent || f->version == version || !changes_session(changes))
        return UINT64_MAX;
    if (now_us < f->retry_us)
        return f->retry_us;
    const struct store_delegation own = find_own(store);
    if (!own.number) {
        f->version = version;
        return UINT64_MAX;
    }
    const struct command command = {.op = COMMAND_DELEGATE,
                                    .mode = COMMAND_DELEGATE_RETURN,
                                    .uid = own.volume,
                                    .ticket = own.number};
    if (own.number != f->reported)
        mount_report_missing_queue(own.volume);
    f->reported = own.number;
    f->is_sent = true;
    f->change = (struct backend_change){.command = command_encode(&command), .done = on_returned};
    changes_submit(changes, &f->change);
    return now_us + RETRY_US; /* it may fail within this iteration */
}

void delegation_return_close(struct delegation_return *f, struct changes *changes)
{
    if (f->is_sent)
        changes_cancel(changes, &f->change);
}
