/* SPDX-License-Identifier: MIT */
/*
 * relay.c - carries clients' commands to the leader, and their results to the server.
 *
 * No copy of a command is kept: the client sends it again if it may have been lost. The number
 * under which it is forwarded names its session, so that a refusal finds the way back.
 *
 * Thread: the node's loop, except for the callbacks of the server.
 */
#include <errno.h>

#include "base/random.h"
#include "node/applier.h"
#include "node/clients/clients.h"
#include "node/clients/clients_state.h"
#include "node/duties/duties.h"
#include "node/requests/requests.h"

#define RELAYED_SEQ ((uint64_t)1 << 62) /* above the node's own numbers; then session and seq */

/* A credential's session, as of the last SESSION that was applied here. */
struct known_session {
    struct map_link by_session;
    struct map_link by_credential;
};

struct errand {
    struct inbox_item item;
    struct clients *clients;
    uint64_t number;
    struct buf *command;
    struct array sessions;
    struct client_check *check;
    struct backend_barrier barrier;
};

/* ---- Commands ---- */

bool clients_forwarded(struct clients *c, uint64_t seq, enum raft_net_forward_status status)
{
    if (seq >> 62 != 1)
        return false;
    clients_post(c, (struct news){.kind = NEWS_DECLINED,
                                  .declined = {.session = (seq - RELAYED_SEQ) >> 32,
                                               .seq = (uint32_t)seq,
                                               .full = status == RAFT_FORWARD_FULL}});
    return true;
}

static void propose_here(struct inbox_item *item)
{
    struct errand *e = map_entry(item, struct errand, item);
    struct node *n = e->clients->node;
    enum raft_driver_sent sent = n->phase == NODE_CLOSING
                                     ? RAFT_SENT_NOWHERE
                                     : raft_driver_propose(n->driver, e->number, &e->command, 1);
    if (sent == RAFT_SENT_NOWHERE || sent == RAFT_SENT_FULL)
        clients_forwarded(e->clients, e->number,
                          sent == RAFT_SENT_FULL ? RAFT_FORWARD_FULL : RAFT_FORWARD_REFUSED);
    node_rerun(n);
    buf_unref(e->command);
    memory_free(e);
}

static void send_errand(struct errand errand)
{
    struct errand *sent = memory_alloc(sizeof(*sent));
    *sent = errand;
    inbox_put(&errand.clients->node->inbox, &sent->item);
}

static void propose(void *ctx, uint64_t session, uint64_t seq, struct buf *command)
{
    send_errand((struct errand){.item.deliver = propose_here,
                                .clients = ctx,
                                .number = RELAYED_SEQ | session << 32 | (uint32_t)seq,
                                .command = command});
}

void clients_resend(struct clients *c)
{
    if (c->sessions.count)
        clients_post(c, (struct news){.kind = NEWS_RESEND});
}

/* ---- Results ---- */

static void note_session(struct clients *c, uint64_t credential, uint64_t session)
{
    struct known_session *known =
        map_entry(map_find(&c->credentials, credential), struct known_session, by_credential);
    if (known) {
        map_remove(&c->sessions, &known->by_session);
    } else {
        known = memory_alloc(sizeof(*known));
        map_insert(&c->credentials, credential, &known->by_credential);
    }
    map_insert(&c->sessions, session, &known->by_session);
}

void clients_note_result(struct clients *c, const struct store_result *result)
{
    bool opens = store_is_credential(result->incarnation);
    bool of_locks = c->sessions.count && (result->turns.ino || result->ended_session);
    if (opens && result->status == 0)
        note_session(c, result->incarnation, result->session);
    if (!opens && !of_locks && !map_find(&c->sessions, result->session))
        return;
    struct news news = {.kind = NEWS_RESULT, .result = *result};
    news.small_change_us =
        small_changes_of_others_us(&c->node->requests->small_changes, result->session);
    news.result.events = NULL;
    news.result.output = buf_ref(result->output);
    clients_post(c, news);
}

/* ---- Lock leases ---- */

static void submit_lock_check(struct inbox_item *item)
{
    struct errand *e = map_entry(item, struct errand, item);
    struct node *n = e->clients->node;
    node_rerun(n);
    if (n->phase == NODE_CLOSING)
        e->barrier.done(&e->barrier, -EINTR);
    else
        lock_checks_submit(&n->requests->lock_checks, &e->barrier,
                           e->check ? e->check->credential : 0);
}

static void on_checked(struct backend_barrier *barrier, int status)
{
    struct errand *e = map_entry(barrier, struct errand, barrier);
    e->check->status = status;
    clients_post(e->clients, (struct news){.kind = NEWS_CHECKED, .check = e->check});
    memory_free(e);
}

static void check_lock(void *ctx, const struct client_check *asked)
{
    struct client_check *check = memory_alloc(sizeof(*check));
    *check = *asked;
    send_errand((struct errand){.item.deliver = submit_lock_check,
                                .clients = ctx,
                                .check = check,
                                .barrier = {.held_lock = &check->lock, .done = on_checked}});
}

static void renew_here(struct backend_barrier *barrier, int status)
{
    struct errand *e = map_entry(barrier, struct errand, barrier);
    struct node *n = e->clients->node;
    uint64_t token = e->clients->renewals_from + e->number;
    if (status == 0 && n->phase != NODE_CLOSING &&
        lock_lease_expiry_renew(&n->duties->leases, n->driver, token, &e->sessions))
        clients_renewed(e->clients, token);
    array_free(&e->sessions);
    memory_free(e);
}

static void renew(void *ctx, uint64_t tick, struct array sessions)
{
    send_errand((struct errand){.item.deliver = submit_lock_check,
                                .clients = ctx,
                                .number = tick,
                                .sessions = sessions,
                                .barrier.done = renew_here});
}

static uint64_t apply_progress(void *ctx)
{
    enum { STEP_MS = 5 }; /* more than a thread uses that only wakes up */
    const struct node *n = ((struct clients *)ctx)->node;
    return store_applied_index(n->store) + applier_busy_ms(n->applier) / STEP_MS;
}

void clients_renewed(struct clients *c, uint64_t token)
{
    clients_post(c, (struct news){.kind = NEWS_RENEWED, .renewed_tick = token - c->renewals_from});
}

/* ---- Start and end ---- */

void relay_open_sessions(struct clients *c)
{
    c->server.propose = propose;
    c->server.renew = renew;
    c->server.apply_progress = apply_progress;
    c->server.check_lock = check_lock;
    c->server.lock_lease_ms = c->node->options->lock_lease_ms;
    c->renewals_from = random_u64();
    map_init(&c->sessions);
    map_init(&c->credentials);
}

void relay_close_sessions(struct clients *c)
{
    map_for_each (link, &c->credentials) {
        struct known_session *known = map_entry(link, struct known_session, by_credential);
        map_remove(&c->credentials, link);
        map_remove(&c->sessions, &known->by_session);
        memory_free(known);
    }
    map_close(&c->sessions);
    map_close(&c->credentials);
}
