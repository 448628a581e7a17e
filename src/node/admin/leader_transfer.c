/* SPDX-License-Identifier: MIT */
#include "node/admin/leader_transfer.h"

#include <errno.h>
#include <string.h>

#include "base/memory.h"

enum { ASK_AGAIN_US = 100 * 1000 };

static raft_id voter_named(const struct raft_driver_status *status, const char *name)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct raft_member *m = &status->members[i].member;
        if (m->voter && strcmp(m->name, name) == 0)
            return m->id;
    }
    return 0;
}

/* What has become of an order: 1 while it has to wait. */
static int outcome(const struct leader_transfer *h, const struct backend_order *order, bool current,
                   raft_id to, raft_id leader, uint64_t now_us)
{
    if (current && to == 0)
        return -EINVAL;
    if (current && to == leader)
        return 0;
    return order_is_late(&h->orders, order, now_us) ? -ETIMEDOUT : 1;
}

/* What is to be done for the orders that wait. */
struct needs {
    raft_id leader; /* who is to lead; 0: no transfer is wanted */
    bool freshness; /* a newer one is needed */
};

/* Answers all that can be. */
static struct needs answer(struct leader_transfer *h, const struct raft_driver_status *status,
                           const struct freshness *freshness, uint64_t now_us)
{
    struct needs needs = {0};
    struct list waiting;
    struct list_link *link;
    list_init(&waiting);
    while ((link = list_pop_front(&h->orders.waiting))) {
        struct backend_order *order = order_of(link);
        raft_id to = voter_named(status, order->name);
        bool current = freshness_covers(freshness, status, order->asked_us);
        int result = outcome(h, order, current, to, status->leader, now_us);
        if (result > 0) {
            list_push_back(&waiting, link);
            needs.freshness = needs.freshness || !current;
            if (current && needs.leader == 0)
                needs.leader = to;
            continue;
        }
        order->done(order, result);
    }
    list_splice(&waiting, &h->orders.waiting);
    list_splice(&h->orders.waiting, &waiting);
    return needs;
}

uint64_t leader_transfer_pump(struct leader_transfer *h, struct raft_driver *driver,
                              struct freshness *freshness, uint64_t now_us)
{
    if (admin_queue_is_empty(&h->orders))
        return UINT64_MAX;
    struct raft_driver_status *status = raft_driver_status(driver);
    struct needs needs = answer(h, status, freshness, now_us);
    memory_free(status);
    uint64_t again_us = needs.freshness ? freshness_renew(freshness, driver, now_us) : UINT64_MAX;
    if (needs.leader == 0)
        return again_us;
    if (now_us >= h->ask_at_us) {
        h->ask_at_us = now_us + ASK_AGAIN_US;
        raft_driver_transfer(driver, needs.leader);
    }
    return again_us < h->ask_at_us ? again_us : h->ask_at_us;
}
