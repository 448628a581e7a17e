/* SPDX-License-Identifier: MIT */
#include "fuse/request/watchdog.h"

#include <linux/fuse.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/report.h"
#include "base/timeout_cap.h"
#include "fuse/caller/inquiry.h"
#include "fuse/opcodes.h"
#include "fuse/request/request.h"

enum {
    /* Another request's change, a barrier, its own change: two timeouts each (contact.h). */
    STUCK_TIMEOUTS = 6,
    STUCK_LEAST_MS = 10 * 1000, /* a short timeout does not make the disk faster */
};

static const char *const causes[WATCHDOG_PLACES] = {
    [WATCHDOG_FENCE] = "They wait for the search for the processes that have lost a lock: end "
                       "those, or others that have very many open files",
    [WATCHDOG_PROC] = "They wait for the daemon to read /proc: look for processes with very many "
                      "open files or mappings, and for a lack of processor time",
    [WATCHDOG_KERNEL] = "They wait for the kernel to drop cached data: look for processes in "
                        "state D on this mount",
    [WATCHDOG_UNKNOWN] =
        "The cause is unknown: read the log, and if this lasts, restart the daemon",
};

void watchdog_add(struct watchdog *w, struct request *r)
{
    list_push_back(&w->live, &r->in_watchdog);
    w->live_count++;
}

void watchdog_remove(struct request *r)
{
    list_remove(&r->in_watchdog);
    watchdog_wait_end(&r->own_wait);
    r->mount->requests->watchdog.live_count--;
    if (r->fi.writepage)
        r->mount->requests->watchdog.writeback_us = clock_mono_us();
}

void watchdog_wait_begin(struct watchdog *w, struct watchdog_wait *wait, enum watchdog_place place,
                         uint32_t opcode, const struct request *r)
{
    watchdog_wait_end(wait);
    *wait = (struct watchdog_wait){
        .place = place, .opcode = opcode, .request = r, .since_us = clock_mono_us()};
    list_push_back(&w->waits, &wait->link);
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
    const uint64_t led_ms =
        age_ms_of(max_of(since_us, m->requests->watchdog.leaderless_us), now_us);
    const bool stuck = outlasts(age_ms, m->backend->timeout_ms) || outlasts(led_ms, TIMEOUT_CAP_MS);
    return stuck ? age_ms : 0;
}

/* ---- What is stuck, by place ---- */

static void count(struct mount_stuck *stuck, uint32_t opcode, const struct request *r,
                  uint64_t age_ms)
{
    stuck->requests++;
    if (age_ms <= stuck->request_ms)
        return;
    stuck->operation = opcode_name(opcode);
    stuck->step = r ? flow_step_name(r) : NULL;
    stuck->request_ms = age_ms;
}

static bool waits_for_cluster(const struct request *r)
{
    return r->wait == REQUEST_LOOKS || r->wait == REQUEST_CHANGES;
}

/* Until when the kernel may have been waiting for the cluster. */
static uint64_t kernel_excused_us(const struct watchdog *w, uint64_t now_us)
{
    list_for_each_entry (const struct request, r, &w->live, in_watchdog)
        if (waits_for_cluster(r) && age_ms_of(r->since_us, now_us) >= STUCK_LEAST_MS / 2)
            return now_us;
    return max_of(w->leaderless_us, w->writeback_us);
}

static void count_marked(const struct watchdog *w, uint64_t now_us, struct mount_stuck *places)
{
    const uint64_t excused_us = kernel_excused_us(w, now_us);
    list_for_each_entry (const struct watchdog_wait, wait, &w->waits, link) {
        const uint64_t since_us =
            wait->place == WATCHDOG_KERNEL ? max_of(wait->since_us, excused_us) : wait->since_us;
        if (age_ms_of(since_us, now_us) >= STUCK_LEAST_MS)
            count(&places[wait->place], wait->opcode, wait->request,
                  age_ms_of(wait->since_us, now_us));
    }
}

/* No inquiry says for which requests it runs, so all count that have no other reason to wait. */
static void count_inquiring(const struct watchdog *w, uint64_t now_us, struct mount_stuck *stuck)
{
    if (age_ms_of(inquiry_oldest_us(), now_us) < STUCK_LEAST_MS)
        return;
    list_for_each_entry (const struct request, r, &w->live, in_watchdog) {
        const uint64_t age_ms = age_ms_of(r->since_us, now_us);
        const bool has_reason = r->query.may_wait || r->wait == REQUEST_LOOKS ||
                                r->wait == REQUEST_ORDERS || r->wait == REQUEST_WAITS;
        if (age_ms >= STUCK_LEAST_MS && !has_reason)
            count(stuck, r->opcode, r, age_ms);
    }
}

static void count_overdue(const struct mount *m, uint64_t now_us, struct mount_stuck *places)
{
    list_for_each_entry (struct request, r, &m->requests->watchdog.live, in_watchdog) {
        uint64_t age_ms = stuck_ms(m, r->since_us, now_us);
        if (age_ms == 0)
            break;
        bool advances =
            r->query.may_wait && !stuck_ms(m, query_lanes_still_since_us(&r->query.job), now_us);
        bool may_wait = r->wait != REQUEST_RUNS && !outlasts(age_ms, m->backend->timeout_ms);
        if (!has_no_deadline(r) && !advances && !may_wait)
            count(&places[r->query.may_wait ? WATCHDOG_DISK : WATCHDOG_UNKNOWN], r->opcode, r,
                  age_ms);
    }
}

static void report_once(struct watchdog *w, const struct mount_stuck *stuck)
{
    if (stuck->requests && !w->has_reported)
        report_warn("requests stuck: the oldest (%s) is at the step \"%s\"; see health: in .status",
                    stuck->operation, stuck->step ? stuck->step : "unknown");
    w->has_reported = stuck->requests > 0;
}

struct mount_stuck watchdog_find_stuck(struct mount *m, uint64_t now_us)
{
    struct watchdog *w = &m->requests->watchdog;
    struct mount_stuck places[WATCHDOG_PLACES] = {0};
    if (!m->backend->has_leader(m->backend->ctx))
        w->leaderless_us = now_us;
    count_marked(w, now_us, places);
    count_inquiring(w, now_us, &places[WATCHDOG_PROC]);
    count_overdue(m, now_us, places);
    enum watchdog_place place = 0;
    while (place < WATCHDOG_UNKNOWN && places[place].requests == 0)
        place++;
    struct mount_stuck stuck = places[place];
    stuck.cause = causes[place];
    stuck.notifier_ms = stuck_ms(m, watchdog_notify_since_us(w), now_us);
    report_once(w, &stuck);
    return stuck;
}

uint64_t watchdog_oldest_query(struct mount *m)
{
    uint64_t oldest_us = 0;
    list_for_each_entry (struct request, r, &m->requests->watchdog.live, in_watchdog) {
        if (!r->query.may_wait || has_no_deadline(r))
            continue;
        uint64_t since_us = query_lanes_still_since_us(&r->query.job);
        if (since_us && (oldest_us == 0 || since_us < oldest_us))
            oldest_us = since_us;
    }
    return oldest_us;
}
