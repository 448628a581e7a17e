/* SPDX-License-Identifier: MIT */
#include "node/requests/leases.h"

#include "base/map.h"
#include "base/memory.h"
#include "fuse/mount.h"

enum { LOOK_US = 1000 * 1000 };

void leases_init(struct leases *l, uint64_t length_us, struct store *store, struct changes *changes,
                 uv_loop_t *loop, uint64_t self)
{
    l->length_us = length_us;
    l->store = store;
    l->changes = changes;
    l->loop = loop;
    l->self = self;
    l->query.data = l;
}

void leases_close(struct leases *l)
{
    l->closing = true;
    if (l->ending)
        changes_cancel(l->changes, &l->end);
}

/* ---- The leader ---- */

static void on_ended(struct backend_change *change, int status, const struct store_result *result)
{
    (void)status; /* if it failed, the next check finds it again */
    (void)result;
    struct leases *l = map_entry(change, struct leases, end);
    l->ending = false;
}

static void end_lease(struct leases *l, const struct store_holder *holder)
{
    struct command end = {
        .op = COMMAND_END_LEASE, .owner = holder->session, .ended = holder->lease};
    l->ending = true;
    l->end = (struct backend_change){.command = command_encode(&end), .done = on_ended};
    changes_submit(l->changes, &l->end);
}

/* The node's entry; a new one replaces the least recently checked. */
static struct lease_contact *contact_of(struct leases *l, uint64_t node, uint64_t now_us)
{
    struct lease_contact *oldest = l->contacts;
    for (struct lease_contact *c = l->contacts; c < l->contacts + LEASES_HOLDERS; c++) {
        if (c->node == node)
            return c;
        if (c->examined_us < oldest->examined_us)
            oldest = c;
    }
    *oldest = (struct lease_contact){.node = node};
    oldest->heard_us = now_us;
    return oldest;
}

/*
 * Since this node began to lead, at most. A node that has been removed may have been heard until
 * just now, and its holders count on the whole lease.
 */
static uint64_t silence_us(struct leases *l, const struct raft_driver_status *status, uint64_t node,
                           uint64_t now_us)
{
    struct lease_contact *c = contact_of(l, node, now_us);
    uint64_t silent_us = now_us - l->led_from_us;
    bool member = false;
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct raft_driver_member_status *m = &status->members[i];
        member = member || m->member.id == node;
        if (m->member.id == node && m->contact_ms >= 0 &&
            (uint64_t)m->contact_ms * 1000 < silent_us)
            silent_us = (uint64_t)m->contact_ms * 1000;
    }
    if (member)
        c->heard_us = now_us - silent_us;
    else if (c->member || c->heard_us < l->led_from_us)
        c->heard_us = now_us;
    c->member = member;
    c->examined_us = now_us;
    return now_us - c->heard_us;
}

/* Ends one lease at a time: the next check finds the next. */
static void check_holders(struct leases *l, struct raft_driver *driver, uint64_t now_us)
{
    struct raft_driver_status *status = raft_driver_status(driver);
    while (l->holder_count > 0 && !l->ending) {
        const struct store_holder *holder = &l->holders[--l->holder_count];
        if (holder->node != l->self && silence_us(l, status, holder->node, now_us) >= l->length_us)
            end_lease(l, holder);
    }
    memory_free(status);
}

static void ask_for_holders(uv_work_t *work)
{
    struct leases *l = work->data;
    if (store_lock_holders(l->store, l->holders, LEASES_HOLDERS, &l->holder_count) < 0)
        l->holder_count = 0;
}

static void on_holders(uv_work_t *work, int status)
{
    (void)status;
    struct leases *l = work->data;
    l->asking = false;
}

static uint64_t lead(struct leases *l, struct raft_driver *driver, uint64_t now_us)
{
    if (l->led_from_us == 0)
        l->led_from_us = now_us;
    if (!l->asking && l->holder_count > 0)
        check_holders(l, driver, now_us);
    if (!l->asking && !l->closing && now_us >= l->check_us && l->holder_count == 0) {
        l->check_us = now_us + LOOK_US;
        l->asking = true;
        uv_queue_work(l->loop, &l->query, ask_for_holders, on_holders);
    }
    return l->check_us > now_us ? l->check_us : now_us + LOOK_US;
}

/* ---- This node's own lease ---- */

static bool is_alone(struct raft_driver *driver)
{
    struct raft_driver_status *status = raft_driver_status(driver);
    bool alone = status->member_count <= 1;
    memory_free(status);
    return alone;
}

static bool is_doubtful(const struct leases *l, const struct contact *contact, uint64_t now_us)
{
    uint64_t trusted_us = l->length_us - l->length_us / 4, since_us = contact->no_leader_since_us;
    return (l->iteration_us && now_us >= l->iteration_us + trusted_us) ||
           (since_us && now_us >= since_us + trusted_us);
}

uint64_t leases_pump(struct leases *l, struct raft_driver *driver, const struct contact *contact,
                     struct mount *mount, uint64_t now_us)
{
    if (mount && is_doubtful(l, contact, now_us) && !is_alone(driver))
        mount_doubt_lease(mount);
    if (now_us > l->iteration_us + 2 * LOOK_US)
        l->led_from_us = 0; /* this node was paused, which is no silence of the others */
    l->iteration_us = now_us;
    if (raft_driver_leads(driver))
        return lead(l, driver, now_us);
    if (l->ending)
        changes_cancel(l->changes, &l->end); /* the next leader may have heard the holder */
    l->led_from_us = 0;
    l->holder_count = 0;
    return UINT64_MAX;
}
