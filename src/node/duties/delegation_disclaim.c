/* SPDX-License-Identifier: MIT */
#include "node/duties/delegation_disclaim.h"

#include "base/stretch.h"

enum { EVERY_US = 250 * 1000, LAG_US = 2 * 1000 * 1000 };

void delegation_disclaim_pump(struct delegation_disclaim *d, struct raft_driver *driver,
                              struct store *store, struct mount *mount, bool has_mountpoint,
                              uint64_t now_us)
{
    if (now_us < d->due_us)
        return;
    d->due_us = now_us + EVERY_US;
    const uint64_t committed = raft_driver_leader_applied_index(driver);
    const bool follows = committed != UINT64_MAX && !raft_driver_leads(driver);
    if (!follows || store_applied_index(store) >= d->awaited) {
        d->awaited = follows ? committed : 0;
        d->awaited_us = now_us;
    }
    const bool lagged = d->lags;
    d->lags = now_us >= d->awaited_us + stretched(LAG_US);
    if (d->lags && (mount || !has_mountpoint))
        raft_net_disclaim(raft_driver_net(driver),
                          mount ? mount_note_lag(mount, committed, !lagged) : committed);
}
