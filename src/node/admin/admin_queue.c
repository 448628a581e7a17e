/* SPDX-License-Identifier: MIT */
#include "node/admin/admin_queue.h"

#include <errno.h>

#include "base/clock.h"

void admin_queue_init(struct admin_queue *o, const struct contact *contact)
{
    o->contact = contact;
    list_init(&o->waiting);
}

void admin_queue_add(struct admin_queue *o, struct backend_order *order)
{
    order->asked_us = clock_mono_us();
    order->asked_at = contact_clock(o->contact, order->asked_us);
    list_push_back(&o->waiting, &order->link);
}

void admin_queue_cancel(struct backend_order *order)
{
    if (!list_is_linked(&order->link))
        return;
    list_remove(&order->link);
    order->done(order, -EINTR);
}
