/* SPDX-License-Identifier: MIT */
#include "node/status/watches/recall_watch.h"

#include "daemon/stall.h"
#include "store/buffering/buffering.h"

/* The watched one for as long as it runs, and then any other. */
static struct store_delegation find_recalled(struct store *store, uint64_t watched)
{
    struct array list = {0};
    struct store_delegation found = {0};
    store_list_delegations(store, &list);
    const struct store_buffering *all = (const struct store_buffering *)list.data;
    for (size_t i = 0; i < list.bytes / sizeof(*all); i++)
        if (all[i].running.state > STORE_DELEGATION_HELD &&
            (!found.number || all[i].running.number == watched))
            found = all[i].running;
    array_free(&list);
    return found;
}

void recall_watch_pump(struct recall_watch *w, struct store *store, bool has_leader,
                       uint64_t now_us)
{
    const uint64_t version = store_buffering_version(store), before = w->watched.number;
    if (version != w->version)
        w->watched = find_recalled(store, before);
    w->version = version;
    if (w->watched.number != before || !has_leader)
        w->since_us = now_us;
}

const struct store_delegation *recall_watch_blocked(const struct recall_watch *w, uint64_t now_us)
{
    const bool has_lasted = now_us >= w->since_us + STALL_S * UINT64_C(1000000);
    return w->watched.number && has_lasted ? &w->watched : NULL;
}
