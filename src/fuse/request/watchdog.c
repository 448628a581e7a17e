/* SPDX-License-Identifier: MIT */
#include "fuse/request/watchdog.h"

#include <linux/fuse.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/timeout_cap.h"
#include "fuse/request/request.h"

enum {
    /* Another request's change, a barrier, its own change: two timeouts each (contact.h). */
    STUCK_TIMEOUTS = 6,
    STUCK_LEAST_MS = 10 * 1000, /* a short timeout does not make the disk faster */
};

void watchdog_add(struct watchdog *w, struct request *r)
{
    list_push_back(&w->live, &r->in_watchdog);
    w->live_count++;
}

void watchdog_remove(struct request *r)
{
    list_remove(&r->in_watchdog);
    r->mount->requests.watchdog.live_count--;
}

struct request *watchdog_newest(struct watchdog *w)
{
    return list_entry(list_last(&w->live), struct request, in_watchdog);
}

void watchdog_notify_begin(struct watchdog *w, enum watchdog_queue queue)
{
    w->notify_since_us[queue] = clock_mono_us();
}

void watchdog_notify_end(struct watchdog *w, enum watchdog_queue queue)
{
    w->notify_since_us[queue] = 0;
}

uint64_t watchdog_notify_since_us(const struct watchdog *w)
{
    const uint64_t inodes_us = w->notify_since_us[WATCHDOG_INODES];
    const uint64_t names_us = w->notify_since_us[WATCHDOG_NAMES];
    return inodes_us && names_us ? min_of(inodes_us, names_us) : max_of(inodes_us, names_us);
}

/*
 * By kind, not by state: a request that has waited an hour for its lock is as old afterwards. Those
 * that wait for events have set their opcode to 0 (event_file.c).
 */
static bool has_no_deadline(const struct request *r)
{
    return r->opcode == FUSE_SETLKW || r->opcode == 0 || r->deadline.in_line ||
           (r->wait == REQUEST_ORDERS && r->order->kind == BACKEND_ORDER_SNAPSHOT);
}

static const char *operation_name(uint32_t opcode)
{
    const char *name = op_stats_operation_name(opcode == FUSE_RENAME2 ? FUSE_RENAME : opcode);
    return name ? name : "other";
}

static uint64_t age_ms_of(uint64_t since_us, uint64_t now_us)
{
    return since_us && now_us > since_us ? (now_us - since_us) / 1000 : 0;
}

static bool outlasts(uint64_t age_ms, uint64_t timeout_ms)
{
    return age_ms >= STUCK_LEAST_MS && age_ms >= STUCK_TIMEOUTS * timeout_ms;
}

/* The age of what began at since_us if that makes it stuck, else 0. */
static uint64_t stuck_ms(const struct mount *m, uint64_t since_us, uint64_t now_us)
{
    const uint64_t age_ms = age_ms_of(since_us, now_us);
    const uint64_t led_ms = age_ms_of(max_of(since_us, m->requests.watchdog.leaderless_us), now_us);
    const bool stuck = outlasts(age_ms, m->backend->timeout_ms) || outlasts(led_ms, TIMEOUT_CAP_MS);
    return stuck ? age_ms : 0;
}

struct mount_stuck mount_stuck(struct mount *m, uint64_t now_us)
{
    if (!m->backend->has_leader(m->backend->ctx))
        m->requests.watchdog.leaderless_us = now_us;
    struct mount_stuck stuck = {
        .notifier_ms = stuck_ms(m, watchdog_notify_since_us(&m->requests.watchdog), now_us)};
    list_for_each_entry (struct request, r, &m->requests.watchdog.live, in_watchdog) {
        uint64_t age_ms = stuck_ms(m, r->since_us, now_us);
        if (age_ms == 0)
            break;
        bool advances =
            r->query.may_wait && !stuck_ms(m, query_lanes_still_since_us(&r->query.job), now_us);
        bool may_wait = r->wait != REQUEST_RUNS && !outlasts(age_ms, m->backend->timeout_ms);
        if (has_no_deadline(r) || advances || may_wait || stuck.requests++ > 0)
            continue;
        stuck.operation = operation_name(r->opcode);
        stuck.request_ms = age_ms;
    }
    return stuck;
}

uint64_t mount_oldest_query(struct mount *m)
{
    uint64_t oldest_us = 0;
    list_for_each_entry (struct request, r, &m->requests.watchdog.live, in_watchdog) {
        if (!r->query.may_wait || has_no_deadline(r))
            continue;
        uint64_t since_us = query_lanes_still_since_us(&r->query.job);
        if (since_us && (oldest_us == 0 || since_us < oldest_us))
            oldest_us = since_us;
    }
    return oldest_us;
}
