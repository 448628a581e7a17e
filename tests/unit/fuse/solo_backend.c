/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "solo_state.h"

/* ---- The backend: the loop's thread ---- */

static bool on_is_current(void *ctx)
{
    return ((struct solo_inside *)ctx)->current;
}

static bool on_has_leader(void *ctx)
{
    return !((struct solo_inside *)ctx)->leaderless;
}

/* Under the lock. */
static bool one_may_pass(const struct solo_inside *in)
{
    return !list_is_empty(&in->barriers) && (!in->barriers_held || in->may_pass > 0);
}

/* Under the lock: the first barrier if it may pass now. */
static struct backend_barrier *take_barrier(struct solo_inside *in)
{
    if (!one_may_pass(in))
        return NULL;
    in->may_pass -= in->barriers_held;
    return list_entry(list_pop_front(&in->barriers), struct backend_barrier, link);
}

static void let_pass(struct inbox_item *item)
{
    struct solo_inside *in = map_entry(item, struct solo_inside, passing);
    struct backend_barrier *barrier;
    pthread_mutex_lock(&in->lock);
    in->passes = false;
    while ((barrier = take_barrier(in))) {
        int status = in->barrier_status;
        pthread_mutex_unlock(&in->lock);
        barrier->done(barrier, status);
        pthread_mutex_lock(&in->lock);
    }
    pthread_mutex_unlock(&in->lock);
}

/* Under the lock: later, as an answer of the leader's comes. */
static void pass_later(struct solo_inside *in)
{
    if (in->passes || !one_may_pass(in))
        return;
    in->passes = true;
    in->passing.deliver = let_pass;
    inbox_put(&in->inbox, &in->passing);
}

static void on_barrier(void *ctx, struct backend_barrier *barrier)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    in->barriers_asked++;
    int status = in->barrier_status;
    if (status == 0) {
        list_push_back(&in->barriers, &barrier->link);
        pass_later(in);
        pthread_cond_broadcast(&in->cond);
    }
    pthread_mutex_unlock(&in->lock);
    if (status < 0)
        barrier->done(barrier, status); /* at once, as without a quorum */
}

static void on_cancel_barrier(void *ctx, struct backend_barrier *barrier)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    list_remove(&barrier->link);
    pthread_mutex_unlock(&in->lock);
    barrier->done(barrier, -EINTR);
}

static void on_change(void *ctx, struct backend_change *change)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    bool refused = in->change_status == -EROFS;
    if (refused)
        solo_record(in, change->command, -EROFS);
    pthread_mutex_unlock(&in->lock);
    if (!refused) {
        solo_add_job(in, (struct job){.change = change});
        return;
    }
    buf_unref(change->command);
    change->done(change, -EROFS, NULL); /* at once, as without a quorum */
}

static void on_cancel_change(void *ctx, struct backend_change *change)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    struct job **at = &in->jobs;
    while (*at && (*at)->change != change)
        at = &(*at)->next;
    struct job *job = *at;
    if (job) {
        *at = job->next;
        solo_record(in, change->command, -EINTR);
    }
    pthread_mutex_unlock(&in->lock);
    if (!job)
        return;
    buf_unref(change->command);
    free(job);
    change->done(change, -EINTR, NULL);
}

static uint64_t on_session(void *ctx)
{
    return ((struct solo_inside *)ctx)->session[0];
}

static size_t on_status_text(void *ctx, char *out, size_t out_bytes)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    int n = snprintf(out, out_bytes, "id: solo\nstate: leader\ncommands: %u\n", in->count);
    pthread_mutex_unlock(&in->lock);
    return (size_t)n;
}

static size_t on_leader_text(void *ctx, char *out, size_t out_bytes)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    int n = snprintf(out, out_bytes, "%s", in->leader);
    pthread_mutex_unlock(&in->lock);
    return (size_t)n;
}

static size_t on_snapshot_text(void *ctx, char *out, size_t out_bytes)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    int n = snprintf(out, out_bytes, "index: %u\n", in->snapshots);
    pthread_mutex_unlock(&in->lock);
    return (size_t)n;
}

/* Under the lock. node2 is the one that can be changed, "nobody" is no member. */
static int carry_out(struct solo_inside *in, const struct backend_order *order)
{
    switch (order->kind) {
    case BACKEND_ORDER_SNAPSHOT:
        in->snapshots++;
        return 0;
    case BACKEND_ORDER_SCRUB:
    case BACKEND_ORDER_CONNECTIONS:
        return -EOPNOTSUPP;
    case BACKEND_ORDER_TRANSFER:
        if (strcmp(order->name, "nobody") == 0)
            return -EINVAL;
        snprintf(in->leader, sizeof(in->leader), "%.32s somewhere:1\n", order->name);
        return 0;
    case BACKEND_ORDER_MEMBER:
        assert_string_equal(order->name, "node2");
        snprintf(in->second, sizeof(in->second), "%s", order->text);
        return 0;
    case BACKEND_ORDER_ADD:
        if (strcmp(order->name, "node2") != 0)
            return -EHOSTUNREACH;
        snprintf(in->second, sizeof(in->second), "%s", order->text);
        return 0;
    case BACKEND_ORDER_REMOVE:
        if (in->second[0] == '\0')
            return -ENOENT;
        in->second[0] = '\0';
        return 0;
    }
    return -EINVAL;
}

/* An order for "sleeper" is never carried out. */
static void on_order(void *ctx, struct backend_order *order)
{
    struct solo_inside *in = ctx;
    bool waits = strcmp(order->name, "sleeper") == 0;
    pthread_mutex_lock(&in->lock);
    in->sleepers += waits;
    int status = waits ? 0 : carry_out(in, order);
    pthread_cond_broadcast(&in->cond);
    pthread_mutex_unlock(&in->lock);
    if (!waits)
        order->done(order, status);
}

/* Only of an order that waits: the others have been done before anybody could be killed. */
static void on_cancel_order(void *ctx, struct backend_order *order)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    in->sleepers--;
    pthread_mutex_unlock(&in->lock);
    order->done(order, -EINTR);
}

static bool on_member(void *ctx, unsigned k, char *name, size_t name_bytes, char *text,
                      size_t text_bytes)
{
    struct solo_inside *in = ctx;
    pthread_mutex_lock(&in->lock);
    bool there = k == 0 || (k == 1 && in->second[0]);
    snprintf(name, name_bytes, "node%u", k + 1);
    snprintf(text, text_bytes, "%s", k ? in->second : "127.0.0.1:8001 voter");
    pthread_mutex_unlock(&in->lock);
    return there;
}

static uint64_t on_free_bytes(void *ctx)
{
    (void)ctx;
    return 1 << 30;
}

void solo_backend_init(struct solo *s)
{
    struct solo_inside *in = s->inside;
    snprintf(in->leader, sizeof(in->leader), "solo 127.0.0.1:8001\n");
    snprintf(in->second, sizeof(in->second), "127.0.0.1:8002 nonvoter");
    in->backend = (struct backend){.ctx = in,
                                   .store = s->store,
                                   .is_current = on_is_current,
                                   .has_leader = on_has_leader,
                                   .barrier = on_barrier,
                                   .change = on_change,
                                   .order = on_order,
                                   .cancel_barrier = on_cancel_barrier,
                                   .cancel_change = on_cancel_change,
                                   .cancel_order = on_cancel_order,
                                   .session = on_session,
                                   .status_text = on_status_text,
                                   .leader_text = on_leader_text,
                                   .snapshot_text = on_snapshot_text,
                                   .member = on_member,
                                   .free_bytes = on_free_bytes,
                                   .timeout_ms = 5000};
}

/* ---- Switches ---- */

void solo_hold(struct solo *s, bool held)
{
    pthread_mutex_lock(&s->inside->lock);
    s->inside->held = held;
    pthread_cond_broadcast(&s->inside->cond);
    pthread_mutex_unlock(&s->inside->lock);
}

void solo_let_apply(struct solo *s, unsigned count)
{
    pthread_mutex_lock(&s->inside->lock);
    s->inside->may_apply = count;
    pthread_cond_broadcast(&s->inside->cond);
    pthread_mutex_unlock(&s->inside->lock);
}

void solo_hold_barriers(struct solo *s, bool held)
{
    pthread_mutex_lock(&s->inside->lock);
    s->inside->barriers_held = held;
    s->inside->may_pass = 0;
    pass_later(s->inside);
    pthread_mutex_unlock(&s->inside->lock);
}

void solo_let_pass(struct solo *s, unsigned count)
{
    pthread_mutex_lock(&s->inside->lock);
    s->inside->may_pass = count;
    pass_later(s->inside);
    pthread_mutex_unlock(&s->inside->lock);
}

void solo_be_current(struct solo *s, bool current)
{
    s->inside->current = current;
}

static void lengthen_timeout(struct solo *s)
{
    s->inside->backend.timeout_ms = UINT32_MAX;
}

void solo_be_leaderless(struct solo *s, bool leaderless)
{
    solo_on_loop(s, lengthen_timeout);
    s->inside->leaderless = leaderless;
}

static unsigned looking(const struct solo_inside *in)
{
    unsigned count = 0;
    list_for_each (link, &in->barriers)
        count++;
    return count;
}

void solo_await_barriers(struct solo *s, unsigned count)
{
    pthread_mutex_lock(&s->inside->lock);
    while (looking(s->inside) < count)
        pthread_cond_wait(&s->inside->cond, &s->inside->lock);
    pthread_mutex_unlock(&s->inside->lock);
}

void solo_leave_gap(struct solo *s)
{
    pthread_mutex_lock(&s->inside->lock);
    s->inside->has_gap = true;
    pthread_mutex_unlock(&s->inside->lock);
}

void solo_fail_changes(struct solo *s, int status)
{
    pthread_mutex_lock(&s->inside->lock);
    s->inside->change_status = status;
    pthread_mutex_unlock(&s->inside->lock);
}

void solo_fail_barriers(struct solo *s, int status)
{
    pthread_mutex_lock(&s->inside->lock);
    s->inside->barrier_status = status;
    pthread_mutex_unlock(&s->inside->lock);
}

unsigned solo_barriers(struct solo *s)
{
    pthread_mutex_lock(&s->inside->lock);
    unsigned count = s->inside->barriers_asked;
    pthread_mutex_unlock(&s->inside->lock);
    return count;
}

static void notify_change(struct solo *s)
{
    mount_state_changed(s->fs);
}

void solo_set_leader(struct solo *s, const char *text)
{
    pthread_mutex_lock(&s->inside->lock);
    snprintf(s->inside->leader, sizeof(s->inside->leader), "%s", text);
    pthread_mutex_unlock(&s->inside->lock);
    solo_on_loop(s, notify_change);
}
