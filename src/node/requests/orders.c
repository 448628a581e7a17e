/* SPDX-License-Identifier: MIT */
#include "node/requests/orders.h"

#include <errno.h>

#include "base/clock.h"

void orders_init(struct orders *o, const struct contact *contact)
{
    o->contact = contact;
    list_init(&o->waiting);
}

void orders_add(struct orders *o, struct backend_order *order)
{
    order->asked_us = clock_mono_us();
    order->asked_at = contact_clock(o->contact, order->asked_us);
    list_push_back(&o->waiting, &order->link);
}

void orders_cancel(struct backend_order *order)
{
    if (!list_is_linked(&order->link))
        return;
    list_remove(&order->link);
    order->done(order, -EINTR);
}
