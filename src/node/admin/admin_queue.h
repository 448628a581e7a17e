/* SPDX-License-Identifier: MIT */
/*
 * admin_queue.h - a queue of pending admin requests (struct backend_order), which leader_transfer.c
 * and members.c carry out.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_NODE_ADMIN_ADMIN_QUEUE_H
#define RAFTFS_NODE_ADMIN_ADMIN_QUEUE_H

#include "backend.h"
#include "base/list.h"
#include "daemon/contact.h"

struct admin_queue {
    const struct contact *contact; /* decides when a request has timed out */
    struct list waiting;           /* oldest first */
};

void admin_queue_init(struct admin_queue *queue, const struct contact *contact);

/* The queue's owner starts it in its next pump. */
void admin_queue_add(struct admin_queue *queue, struct backend_order *order);

/* Completes it with -EINTR, unless it is complete. */
void admin_queue_cancel(struct backend_order *order);

static inline bool admin_queue_is_empty(const struct admin_queue *queue)
{
    return list_is_empty(&queue->waiting);
}

static inline struct backend_order *order_of(struct list_link *link)
{
    return list_entry(link, struct backend_order, link);
}

static inline bool order_is_late(const struct admin_queue *queue, const struct backend_order *order,
                                 uint64_t now_us)
{
    return contact_waited_capped(queue->contact, order->asked_at, now_us);
}

#endif
