/* SPDX-License-Identifier: MIT */
#include "node/snapshot/rescue.h"

#include "base/memory.h"
#include "disk/space.h"

enum {
    EVERY_US = 1000 * 1000,
    SHRUNK_BYTES = 8 * 1024 * 1024, /* less is not worth a snapshot */
};

void rescue_init(struct rescue *r, struct store *store, struct snapshots *snapshots)
{
    *r = (struct rescue){.store = store,
                         .snapshots = snapshots,
                         .shrunk_index = store_applied_index(store),
                         .peak_bytes = store_tree_bytes(store)};
}

void rescue_applied(struct rescue *r)
{
    uint64_t bytes = store_tree_bytes(r->store);
    bool shrunk = bytes + SHRUNK_BYTES <= r->peak_bytes;
    if (shrunk)
        r->shrunk_index = store_applied_index(r->store);
    if (shrunk || bytes > r->peak_bytes)
        r->peak_bytes = bytes;
}

static void offer(struct rescue *r, struct raft_driver *driver,
                  const struct raft_driver_member_status *m)
{
    uint64_t disk_bytes = m->report.disk_total_bytes;
    struct snapshot newest = snapshots_newest(r->snapshots);
    if (newest.index >= r->shrunk_index && space_could_install(disk_bytes, newest.bytes))
        raft_driver_offer_snapshot(driver, m->member.id, newest.index, newest.term);
    else if (newest.index < r->shrunk_index &&
             space_could_install(disk_bytes, store_tree_bytes(r->store)))
        snapshots_want(r->snapshots, r->shrunk_index);
}

void rescue_pump(struct rescue *r, struct raft_driver *driver, uint64_t now_us)
{
    if (now_us < r->next_us || !raft_driver_leads(driver))
        return;
    r->next_us = now_us + EVERY_US;
    rescue_applied(r); /* the size may fall only once garbage is freed */
    struct raft_driver_status *status = raft_driver_status(driver);
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct raft_driver_member_status *m = &status->members[i];
        bool stands = m->up && m->disk.full && m->match == r->match[i];
        if (stands && m->match < r->shrunk_index && m->member.id != status->leader)
            offer(r, driver, m);
        r->match[i] = m->match;
    }
    memory_free(status);
}
