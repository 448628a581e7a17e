/* SPDX-License-Identifier: MIT */
/*
 * orders.h - a queue of pending admin requests (struct backend_order), which leader_transfer.c and
 * members.c carry out.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_REQUESTS_ORDERS_H
#define RAFTFS_NODE_REQUESTS_ORDERS_H

#include "backend.h"
#include "base/list.h"
#include "daemon/contact.h"

struct orders {
    const struct contact *contact; /* decides when a request has timed out */
    struct list waiting;           /* oldest first */
};

void orders_init(struct orders *orders, const struct contact *contact);

/* The queue's owner starts it in its next pump. */
void orders_add(struct orders *orders, struct backend_order *order);

/* Completes it with -EINTR, unless it is complete. */
void orders_cancel(struct backend_order *order);

static inline bool orders_empty(const struct orders *orders)
{
    return list_is_empty(&orders->waiting);
}

static inline struct backend_order *order_of(struct list_link *link)
{
    return list_entry(link, struct backend_order, link);
}

static inline bool order_is_late(const struct orders *orders, const struct backend_order *order,
                                 uint64_t now_us)
{
    return contact_waited_capped(orders->contact, order->asked_at, now_us);
}

#endif
