/* SPDX-License-Identifier: MIT */
#include "node/duties/lock_lease_expiry.h"

#include <errno.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/thread.h"
#include "formats/deadlines.h"
#include "fuse/mount.h"

enum { LOOK_US = 1000 * 1000, FIRST_HOLDERS = 64 };
enum { LAPSE_US = 15 * 60 * 1000 * 1000 };

/* A note: u8 kind, u64 token, and after NOTE_RENEW the sessions. */
enum { NOTE_RENEW = 1, NOTE_RENEWED, NOTE_HEAD_BYTES = 9 };

/* What the leader knows of a session that holds something, or of a client's. */
struct lease_contact {
    struct map_link link;
    uint64_t heard_us;     /* or assumed to be, so that no lease ends early */
    uint64_t proven_us;    /* really heard; 0: never */
    uint64_t proven_stamp; /* the log's, at most two looks after that; or 0 */
    uint64_t confirmed_us; /* to a holder that checked its lock */
    uint64_t used_us;
    bool member; /* when it was examined last */
    bool ending;
};

/* A LAPSE or END_LEASE on its way. */
struct lease_ending {
    struct list_link link;
    struct lease_contact *contact;
    uint64_t node;
    struct backend_change change;
};

void lock_lease_expiry_init(struct lock_lease_expiry *l, uint64_t length_us, struct store *store,
                            struct changes *changes, uv_loop_t *loop, uint64_t self)
{
    l->length_us = length_us;
    l->store = store;
    l->changes = changes;
    l->loop = loop;
    l->self = self;
    l->query.data = l;
    map_init(&l->contacts);
    list_init(&l->endings);
}

static void cancel_endings(struct lock_lease_expiry *l)
{
    list_for_each (link, &l->endings)
        changes_cancel(l->changes, &list_entry(link, struct lease_ending, link)->change);
}

static void forget_contacts(struct lock_lease_expiry *l, uint64_t used_before_us)
{
    map_for_each (link, &l->contacts) {
        struct lease_contact *c = map_entry(link, struct lease_contact, link);
        if (c->ending || c->used_us >= used_before_us)
            continue;
        map_remove(&l->contacts, link);
        memory_free(c);
    }
}

void lock_lease_expiry_close(struct lock_lease_expiry *l)
{
    l->closing = true;
    cancel_endings(l);
    forget_contacts(l, UINT64_MAX);
    map_close(&l->contacts);
    if (!l->asking)
        array_free(&l->holders);
}

/* ---- The leader ---- */

static void on_ended(struct backend_change *change, int status, const struct store_result *result)
{
    (void)status; /* if it failed, the next check finds it again */
    (void)result;
    struct lease_ending *e = map_entry(change, struct lease_ending, change);
    e->contact->ending = false;
    list_remove(&e->link);
    memory_free(e);
}

static void end_lease(struct lock_lease_expiry *l, struct lease_contact *c,
                      const struct store_holder *holder)
{
    uint64_t silent_ns = (clock_mono_us() - c->proven_us) * 1000;
    uint64_t heard_ns = min_of(excess_of(clock_real_ns(), silent_ns), c->proven_stamp);
    struct command end = {.op = holder->has_lapsed ? COMMAND_END_LEASE : COMMAND_LAPSE,
                          .owner = holder->session,
                          .ended = holder->lease,
                          .mtime_ns = (int64_t)max_of(heard_ns, l->all_heard_stamp)};
    struct lease_ending *e = memory_alloc(sizeof(*e));
    *e = (struct lease_ending){.contact = c,
                               .node = holder->node,
                               .change = {.command = command_encode(&end), .done = on_ended}};
    c->ending = true;
    list_push_back(&l->endings, &e->link);
    changes_submit(l->changes, &e->change);
}

/* A new one counts as heard now, so forgetting one never shortens a lease. */
static struct lease_contact *contact_of(struct lock_lease_expiry *l, uint64_t session,
                                        uint64_t now_us)
{
    struct lease_contact *c =
        map_entry(map_find(&l->contacts, session), struct lease_contact, link);
    if (!c) {
        c = memory_zalloc(sizeof(*c));
        c->heard_us = now_us;
        map_insert(&l->contacts, session, &c->link);
    }
    c->used_us = now_us;
    return c;
}

/*
 * Since this node began to lead, at most. A node that has been removed may have been heard until
 * just now, and its holders count on the whole lease.
 */
static uint64_t silence_us(struct lock_lease_expiry *l, const struct raft_driver_status *status,
                           struct lease_contact *c, uint64_t node, uint64_t now_us)
{
    const struct raft_driver_member_status *member = raft_status_find(status, node);
    if (member && member->contact_ms >= 0)
        c->proven_us = excess_of(now_us, (uint64_t)member->contact_ms * 1000);
    if (c->proven_us && l->latest.at_us < c->proven_us + 2 * LOOK_US)
        c->proven_stamp = l->latest.stamp;
    if (member)
        c->heard_us = c->proven_us > l->led_from_us ? c->proven_us : l->led_from_us;
    else if (c->member || c->heard_us < l->led_from_us)
        c->heard_us = now_us;
    c->member = member;
    uint64_t since_us = c->heard_us > c->confirmed_us ? c->heard_us : c->confirmed_us;
    return excess_of(now_us, since_us);
}

/* One can wait here for long, as behind a change that full disks refuse to take again. */
static void withdraw_endings(struct lock_lease_expiry *l, struct raft_driver *driver,
                             uint64_t now_us)
{
    struct raft_driver_status *status = raft_driver_status(driver);
    list_for_each (link, &l->endings) {
        struct lease_ending *e = list_entry(link, struct lease_ending, link);
        if (e->change.copies == 0 &&
            silence_us(l, status, e->contact, e->node, now_us) < l->length_us)
            changes_cancel(l->changes, &e->change);
    }
    memory_free(status);
}

static void check_holders(struct lock_lease_expiry *l, struct raft_driver *driver, uint64_t now_us)
{
    struct raft_driver_status *status = raft_driver_status(driver);
    const struct store_holder *all = (const struct store_holder *)l->holders.data;
    for (size_t i = 0; i < l->holders.bytes / sizeof(*all); i++) {
        struct lease_contact *c = contact_of(l, all[i].session, now_us);
        if (all[i].node != l->self && !c->ending &&
            silence_us(l, status, c, all[i].node, now_us) >=
                l->length_us + (all[i].has_lapsed ? LAPSE_US : 0))
            end_lease(l, c, &all[i]);
    }
    l->holders.bytes = 0;
    memory_free(status);
}

static void ask_for_holders(uv_work_t *work)
{
    struct lock_lease_expiry *l = work->data;
    uint32_t capacity = (uint32_t)(l->holders.capacity / sizeof(struct store_holder)), count;
    for (capacity = capacity ? capacity : FIRST_HOLDERS;; capacity *= 2) {
        void *all = array_extend(&l->holders, capacity * sizeof(struct store_holder));
        int status = store_lock_holders(l->store, all, capacity, &count);
        l->unreadable = status == -EIO;
        if (status < 0)
            count = 0;
        l->holders.bytes = count < capacity ? count * sizeof(struct store_holder) : 0;
        if (count < capacity)
            return;
    }
}

static void on_holders(uv_work_t *work, int status)
{
    (void)status;
    struct lock_lease_expiry *l = work->data;
    l->asking = false;
    l->queries += !l->unreadable;
    if (l->closing)
        array_free(&l->holders);
}

static uint64_t lead(struct lock_lease_expiry *l, struct raft_driver *driver, uint64_t now_us)
{
    if (l->led_from_us == 0)
        l->led_from_us = now_us;
    if (!list_is_empty(&l->endings))
        withdraw_endings(l, driver, now_us);
    if (!l->asking && l->holders.bytes > 0)
        check_holders(l, driver, now_us);
    if (!l->asking && !l->closing && now_us >= l->check_us) {
        forget_contacts(l, excess_of(now_us, l->length_us));
        l->check_us = now_us + LOOK_US;
        l->asking = true;
        uv_queue_work(l->loop, &l->query, ask_for_holders, on_holders);
    }
    return l->check_us > now_us ? l->check_us : now_us + LOOK_US;
}

bool lock_lease_expiry_confirm(struct lock_lease_expiry *l, uint64_t session)
{
    uint64_t now_us = clock_mono_us();
    struct lease_contact *c = l->led_from_us ? contact_of(l, session, now_us) : NULL;
    if (!c || c->ending)
        return false;
    c->confirmed_us = now_us;
    return true;
}

/* ---- Clients' leases ---- */

static void note_heard(struct lock_lease_expiry *l, uint64_t session)
{
    uint64_t now_us = clock_mono_us();
    struct lease_contact *c = l->led_from_us ? contact_of(l, session, now_us) : NULL;
    if (c)
        c->heard_us = c->proven_us = now_us;
}

bool lock_lease_expiry_renew(struct lock_lease_expiry *l, struct raft_driver *driver,
                             uint64_t token, const struct array *sessions)
{
    debug_assert_thread("loop");
    const uint64_t *all = (const uint64_t *)sessions->data;
    size_t count = sessions->bytes / sizeof(*all), bytes = NOTE_HEAD_BYTES + sessions->bytes;
    if (raft_driver_leads(driver)) {
        for (size_t i = 0; i < count; i++)
            note_heard(l, all[i]);
        return true;
    }
    struct bytes_writer w = bytes_writer(memory_alloc(bytes), bytes);
    bytes_put_u8(&w, NOTE_RENEW);
    bytes_put_u64(&w, token);
    for (size_t i = 0; i < count; i++)
        bytes_put_u64(&w, all[i]);
    raft_net_note(raft_driver_net(driver), raft_driver_leader(driver), w.start, bytes);
    memory_free(w.start);
    return false;
}

bool lock_lease_expiry_take_note(struct lock_lease_expiry *l, struct raft_driver *driver,
                                 raft_id from, const uint8_t *data, size_t bytes, uint64_t *token)
{
    uint8_t answer[NOTE_HEAD_BYTES];
    struct bytes_writer w = bytes_writer(answer, sizeof(answer));
    struct bytes_reader r = bytes_reader(data, bytes);
    uint8_t kind = bytes_get_u8(&r);
    *token = bytes_get_u64(&r);
    if (r.bad || kind != NOTE_RENEW || !raft_driver_leads(driver))
        return !r.bad && kind == NOTE_RENEWED;
    while (bytes_left(&r) >= sizeof(uint64_t))
        note_heard(l, bytes_get_u64(&r));
    bytes_put_u8(&w, NOTE_RENEWED);
    bytes_put_u64(&w, *token);
    raft_net_note(raft_driver_net(driver), from, answer, sizeof(answer));
    return false;
}

/* ---- The loop ---- */

struct stall_sample lock_lease_expiry_progress(const struct lock_lease_expiry *l)
{
    return (struct stall_sample){.waits = l->asking || l->unreadable, .advanced = l->queries};
}

/* A stamp from before a clock was set back would hide later changes. */
static void watch_stamps(struct lock_lease_expiry *l, uint64_t now_us)
{
    const uint64_t stamp = store_applied_stamp(l->store);
    if (stamp < l->latest.stamp) {
        l->all_heard_stamp = l->of_leader.stamp = 0;
        map_for_each (link, &l->contacts)
            map_entry(link, struct lease_contact, link)->proven_stamp = 0;
    }
    if (stamp != l->latest.stamp)
        l->latest = (struct lease_sample){stamp, now_us};
}

/* A leader that has lasted this long has let the lease of each holder lapse that it has not heard.
 */
static void watch_leader(struct lock_lease_expiry *l, raft_id leader, bool was_paused,
                         uint64_t now_us)
{
    const uint64_t ample_us = 2 * (l->length_us + LOOK_US);
    if (leader && leader == l->leader && !was_paused) {
        if (now_us - l->of_leader.at_us <= ample_us)
            return;
        l->all_heard_stamp = l->of_leader.stamp;
    }
    l->of_leader = (struct lease_sample){l->latest.stamp, now_us};
    l->leader = leader;
}

/* True: checks of locks wait without a quorum. */
static bool watch_own_lease(const struct lock_lease_expiry *l, struct raft_driver *driver,
                            uint64_t unanswered_us, struct mount *mount, uint64_t now_us)
{
    const uint64_t trusted_us = TRUSTED_LEASE(l->length_us);
    const uint64_t silent_us = raft_driver_quorum_silence_us(driver);
    mount_trust_lease(mount, excess_of(now_us + trusted_us, silent_us));
    return max_of(silent_us, unanswered_us) + MOUNT_LOCK_CHECKS_US >= trusted_us &&
           mount_expire_lock_checks(mount, l->length_us);
}

uint64_t lock_lease_expiry_pump(struct lock_lease_expiry *l, struct raft_driver *driver,
                                uint64_t unanswered_us, struct mount *mount, uint64_t now_us)
{
    const bool has_checks = mount && watch_own_lease(l, driver, unanswered_us, mount, now_us);
    const bool was_paused = now_us > l->iteration_us + 2 * LOOK_US;
    if (was_paused)
        l->led_from_us = 0; /* that is no silence of the others */
    watch_stamps(l, now_us);
    watch_leader(l, raft_driver_leader(driver), was_paused, now_us);
    l->iteration_us = now_us;
    if (raft_driver_leads(driver))
        return lead(l, driver, now_us);
    cancel_endings(l); /* the next leader may have heard the holder */
    l->led_from_us = 0;
    if (!l->asking)
        l->holders.bytes = 0;
    return has_checks ? now_us + MOUNT_LOCK_CHECKS_US : UINT64_MAX;
}
