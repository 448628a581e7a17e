/* SPDX-License-Identifier: MIT */
/*
 * loop.c - the node's event loop.
 *
 * Its events are FUSE requests, peer messages, completed log writes, results of the apply thread,
 * and timers. Each handler does what it can at once, and leaves the rest to the end of the loop
 * iteration:
 *
 *     events -> settle(): runnable requests are proposed, forwarded or answered
 *            -> raft_driver_flush(): the results are sent, written and applied
 *            -> wait for the next event
 *
 * So events that arrive together share one message and one log write. Nothing here waits for a
 * disk, or for a lock that is held during I/O: other threads do that, and post their results to the
 * inbox.
 *
 * The loop never sleeps on runnable work. These two steps run completions, which may submit more,
 * and so may any other callback of the loop. Every submission and every completion therefore calls
 * node_rerun(), which starts an idle handle: while that is active libuv polls without sleeping.
 * Only the start of another pass of both steps stops it. Independently of that, the last callback
 * before the poll asks each queue whether it has runnable work: see on_before_sleep().
 *
 * Time during which this process was paused does not count against deadlines. It finds its timers
 * expired before it has read its sockets, so deadlines are checked after that read.
 */
#include "base/clock.h"
#include "base/report.h"
#include "base/service.h"
#include "base/thread.h"
#include "node/alarm.h"
#include "node/node_state.h"

enum {
    HAND_OVER_MS = 1500,
    ITERATION_PASSES = 3, /* then the loop polls, so that a chain of completions starves no event */
};

/* ---- The end ---- */

static void on_driver_closed(void *ctx)
{
    struct node *n = ctx;
    uv_close((uv_handle_t *)&n->housekeeping, NULL);
    uv_close((uv_handle_t *)&n->watchdog, NULL);
    uv_close((uv_handle_t *)&n->status_files.timer, NULL);
    uv_close((uv_handle_t *)&n->iteration_end, NULL);
    uv_close((uv_handle_t *)&n->before_sleep, NULL);
    uv_close((uv_handle_t *)&n->rerun, NULL);
    uv_stop(&n->loop); /* the inbox stays, for the apply thread */
}

static void close_driver(struct node *n)
{
    n->closing = true;
    uv_idle_stop(&n->rerun);
    raft_driver_close(n->driver, on_driver_closed, n);
}

/* Transfers leadership first, so that the cluster need not wait for an election timeout. */
static void stop_when_handed_over(struct node *n, uint64_t now_us)
{
    if (n->hand_over_until_us == 0) {
        bool asked = raft_driver_hand_over(n->driver);
        n->hand_over_until_us = asked ? now_us + HAND_OVER_MS * 1000 : now_us;
    }
    if (!raft_driver_leads(n->driver) || now_us >= n->hand_over_until_us)
        close_driver(n);
}

/* ---- The end of a loop iteration ---- */

static void on_housekeeping(uv_timer_t *timer)
{
    struct node *n = timer->data;
    n->deadlines = DEADLINES_DUE;
}

static void arm_housekeeping(struct node *n, uint64_t now_us, uint64_t again_us)
{
    bool waiting = n->hand_over_until_us || changes_pending(n->changes) ||
                   barriers_pending(n->barriers) || !orders_empty(&n->leader_transfer.orders) ||
                   !orders_empty(members_orders(n->members)) || contact_is_lost(&n->contact);
    uint64_t in_ms = waiting ? CONTACT_POLL_MS : ALARM_NEVER;
    if (again_us != UINT64_MAX) {
        uint64_t again_ms = again_us > now_us ? (again_us - now_us + 999) / 1000 : 0;
        in_ms = again_ms < in_ms ? again_ms : in_ms;
    }
    alarm_within(&n->housekeeping, on_housekeeping, in_ms);
}

static uint64_t earlier(uint64_t a_us, uint64_t b_us)
{
    return a_us < b_us ? a_us : b_us;
}

/* Advances every request that is runnable. */
static void settle(struct node *n, uint64_t now_us)
{
    node_handle_missing_file(n);
    raft_driver_applied(n->driver, store_applied_index(n->store));
    /* These four call changes_submit() themselves, so they come before changes_pump(). */
    progress_watch_pump(n, now_us);
    uint64_t again_us = leases_pump(&n->leases, n->driver, &n->contact, n->mount, now_us);
    again_us = earlier(again_us, expiring_pump(&n->expiring, raft_driver_leads(n->driver), now_us));
    again_us = earlier(again_us, overdue_pump(&n->overdue, raft_driver_leads(n->driver), now_us));
    uint64_t changes_us = UINT64_MAX;
    if (node_record_boot_id(n, now_us, &changes_us))
        changes_us = changes_pump(n->changes, n->driver, now_us);
    again_us = earlier(again_us, changes_us);
    again_us = earlier(again_us, barriers_pump(n->barriers, n->driver, now_us));
    again_us = earlier(again_us, lock_checks_pump(&n->lock_checks, n->driver, now_us));
    again_us = earlier(again_us,
                       leader_transfer_pump(&n->leader_transfer, n->driver, &n->freshness, now_us));
    again_us = earlier(again_us, members_pump(n->members, n->driver, &n->freshness, now_us));
    again_us = earlier(again_us, survey_pump(n, now_us));
    again_us = earlier(again_us, clock_watch_pump(n, now_us));
    again_us = earlier(again_us, node_pump_catchup(n, now_us));
    again_us = earlier(again_us, node_watch_quorum(n, now_us));
    health_watch_pump(n, now_us);
    arm_housekeeping(n, now_us, again_us);
    if (n->stopping)
        stop_when_handed_over(n, now_us);
}

/* Expired deadlines are handled in the next iteration, which polls without sleeping. */
static void check_deadlines(struct node *n, uint64_t now_us)
{
    if (n->deadlines == DEADLINES_DUE) {
        n->deadlines = DEADLINES_NEXT;
        node_wake(n);
    } else if (n->deadlines == DEADLINES_NEXT) {
        n->deadlines = DEADLINES_NONE;
        changes_expire(n->changes, now_us);
        barriers_expire(n->barriers, now_us);
    }
}

static void on_rerun(uv_idle_t *idle)
{
    (void)idle; /* being active is all that it is for */
}

void node_rerun(struct node *n)
{
    if (n->running && !n->closing)
        uv_idle_start(&n->rerun, on_rerun);
}

static bool will_rerun(const struct node *n)
{
    return uv_is_active((const uv_handle_t *)&n->rerun);
}

static void run_pass(struct node *n)
{
    uv_idle_stop(&n->rerun);
    settle(n, n->pass_us);
    if (!n->closing)
        raft_driver_flush(n->driver, changes_pending(n->changes) || barriers_pending(n->barriers));
}

static void on_iteration_end(uv_prepare_t *prepare)
{
    struct node *n = prepare->data;
    if (!n->running || n->closing) {
        if (n->driver && !n->closing)
            raft_driver_flush(n->driver, false);
        return;
    }
    n->pass_us = clock_mono_us();
    contact_poll(&n->contact, n->pass_us);
    check_deadlines(n, n->pass_us);
    run_pass(n);
    for (int i = 1; i < ITERATION_PASSES && will_rerun(n) && !n->closing; i++) {
        n->pass_us = clock_mono_us();
        run_pass(n);
    }
}

/* Names a queue that had runnable work at the time of the last pass; NULL: none. */
static const char *runnable_work(struct node *n)
{
    if (changes_runnable(n->changes, n->pass_us))
        return "a change";
    if (barriers_runnable(n->barriers, n->driver, n->pass_us))
        return "a barrier";
    return raft_driver_runnable(n->driver) ? "log entries" : NULL;
}

/*
 * Finding work here means that a call of node_rerun() is missing. That is no reason to stop a node,
 * but the end-to-end tests fail on this line of the log, in every build.
 */
static void on_before_sleep(uv_prepare_t *prepare)
{
    struct node *n = prepare->data;
    const char *work = n->running && !n->closing && !will_rerun(n) ? runnable_work(n) : NULL;
    if (!work)
        return;
    if (report_is_due(&n->lost_wakeup_us))
        report_warn("assertion failed: the event loop was about to sleep with %s ready to process. "
                    "Nothing was lost; please report this bug",
                    work);
    node_rerun(n);
}

/* ---- The thread ---- */

static void *run_loop(void *arg)
{
    struct node *n = arg;
    store_never_wait(true);
    uv_run(&n->loop, UV_RUN_DEFAULT);
    return NULL;
}

void node_wake(struct node *n)
{
    uv_async_send(&n->inbox.wake);
}

/* The service manager's watchdog is reset only while the loop runs. */
static void on_watchdog(uv_timer_t *timer)
{
    (void)timer;
    service_alive();
}

void node_init_loop(struct node *n)
{
    uint64_t alive_ms = service_alive_ms();
    uv_loop_init(&n->loop);
    inbox_init(&n->inbox, &n->loop);
    uv_timer_init(&n->loop, &n->housekeeping);
    n->housekeeping.data = n;
    uv_timer_init(&n->loop, &n->watchdog);
    if (alive_ms)
        uv_timer_start(&n->watchdog, on_watchdog, 0, alive_ms);
    uv_timer_init(&n->loop, &n->status_files.timer);
    n->status_files.timer.data = n;
    uv_idle_init(&n->loop, &n->rerun);
    uv_prepare_init(&n->loop, &n->before_sleep);
    n->before_sleep.data = n;
    uv_prepare_start(&n->before_sleep, on_before_sleep); /* started first, so it runs last */
    uv_prepare_init(&n->loop, &n->iteration_end);
    n->iteration_end.data = n;
    uv_prepare_start(&n->iteration_end, on_iteration_end);
}

void node_start_loop(struct node *n)
{
    n->running = true;
    /* libuv runs the last started handle first: this now precedes the network's own flush. */
    uv_prepare_stop(&n->iteration_end);
    uv_prepare_start(&n->iteration_end, on_iteration_end);
    thread_start(&n->loop_thread, "loop", run_loop, n);
}

void node_stop_loop(struct node *n)
{
    n->stopping = true;
    node_wake(n);
    pthread_join(n->loop_thread, NULL);
}

void node_close_loop(struct node *n)
{
    if (n->driver && !n->closing) {
        close_driver(n);
        uv_run(&n->loop, UV_RUN_DEFAULT);
    } else if (!n->driver) {
        on_driver_closed(n);
    }
    inbox_deliver(&n->inbox);
    inbox_close(&n->inbox);
    while (uv_loop_alive(&n->loop))
        uv_run(&n->loop, UV_RUN_DEFAULT);
    uv_loop_close(&n->loop);
}
