/* SPDX-License-Identifier: MIT */
#include "node/clients/clients.h"

#include <stdio.h>
#include <unistd.h>

#include "base/thread.h"
#include "feed/socket.h"
#include "node/clients/clients_state.h"
#include "node/requests/requests.h"
#include "raft/driver/member_details.h"

/* ---- To the server ---- */

/*
 * After a repair, records and copies may be of the store that was wrong. Writers have missed
 * results and turns, and get them by connecting again.
 */
static void forget_tree(struct server *s)
{
    s->stale = true;
    sessions_close_all(s);
    served_volumes_drop_records(s);
    copies_cancel(s);
    map_for_each (link, &s->volumes)
        copies_expire(s, map_entry(link, struct volume, link), true);
}

static void deliver(struct inbox_item *item)
{
    struct news *news = map_entry(item, struct news, item);
    struct server *s = &news->clients->server;
    switch (news->kind) {
    case NEWS_CHANGE:
        news->clients->posted_bytes -= news->change.record ? news->change.record->bytes : 0;
        served_volumes_note_change(s, &news->change);
        break;
    case NEWS_CREDENTIALS:
        s->stale = true;
        break;
    case NEWS_TREE:
        forget_tree(s);
        break;
    case NEWS_CLUSTER:
        server_set_cluster(s, news->cluster.id, news->cluster.has_quorum, news->cluster.message);
        break;
    case NEWS_BARRIER:
        server_barrier_done(s, news->barrier.status, news->barrier.index);
        break;
    case NEWS_RESULT:
        commands_note_result(s, &news->result, news->small_change_us);
        sessions_note_result(s, &news->result);
        buf_unref(news->result.output);
        break;
    case NEWS_DECLINED:
        sessions_note_declined(s, news->declined.session, news->declined.seq, news->declined.full);
        break;
    case NEWS_RESEND:
        sessions_resend(s);
        break;
    case NEWS_RENEWED:
        sessions_note_renewed(s, news->renewed_tick);
        break;
    case NEWS_CHECKED:
        sessions_note_checked(s, news->check);
        memory_free(news->check);
        break;
    case NEWS_STOP:
        server_stop(s);
        break;
    }
    memory_free(news);
}

void clients_post(struct clients *c, struct news news)
{
    struct news *posted = memory_alloc(sizeof(*posted));
    *posted = news;
    posted->clients = c;
    posted->item.deliver = deliver;
    inbox_put(&c->server.inbox, &posted->item);
}

/* If the server does not keep up, its clients get a copy instead. */
void clients_volume_changed(struct clients *c, const struct store_volume_change *change)
{
    struct news news = {.kind = NEWS_CHANGE, .change = *change};
    bool fits = change->record && c->posted_bytes < SERVER_RECORDS_BYTES;
    news.change.record = fits ? buf_ref(change->record) : NULL;
    c->posted_bytes += fits ? change->record->bytes : 0;
    clients_post(c, news);
}

void clients_credentials_changed(struct clients *c)
{
    clients_post(c, (struct news){.kind = NEWS_CREDENTIALS});
}

void clients_tree_replaced(struct clients *c)
{
    clients_post(c, (struct news){.kind = NEWS_TREE});
}

/* ---- The cluster ---- */

static void describe(const struct clients *c, const struct raft_driver_status *raft,
                     struct feed_cluster *cluster)
{
    const struct raft_net_identity *self = &c->node->dir.identity;
    struct member_details details[RAFT_MAX_MEMBERS];
    raft_driver_member_details(c->node->driver, raft, details);
    cluster->id = self->cluster;
    cluster->term = raft->term;
    cluster->leader = raft->leader;
    cluster->quorum = raft->quorum;
    cluster->level = store_level(c->node->store);
    cluster->is_throttled = c->node->requests->is_throttled;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        struct feed_member *out = &cluster->members[cluster->count];
        if (m->member.replaces)
            continue;
        cluster->count++;
        *out = (struct feed_member){.id = m->member.id, .voter = m->member.voter, .up = m->up};
        memcpy(out->name, m->member.name, sizeof(out->name));
        memcpy(out->address, m->member.address, sizeof(out->address));
        snprintf(out->client_address, sizeof(out->client_address), "%s",
                 out->id == self->id ? c->address : details[i].client_address);
    }
}

void clients_cluster_changed(struct clients *c)
{
    debug_assert_thread("loop");
    struct raft_driver_status *raft = node_raft_status(c->node);
    struct feed_cluster *cluster = memory_zalloc(sizeof(*cluster));
    struct array message = {0}, *last = &c->cluster_message;
    describe(c, raft, cluster);
    feed_put_cluster(&message, cluster);
    c->level = cluster->level;
    if (message.bytes == last->bytes && memcmp(message.data, last->data, last->bytes) == 0) {
        array_free(&message);
    } else {
        last->bytes = 0;
        array_append(last, message.data, message.bytes);
        clients_post(c, (struct news){.kind = NEWS_CLUSTER,
                                      .cluster = {cluster->id, cluster->quorum, message}});
    }
    memory_free(cluster);
    memory_free(raft);
}

void clients_note_level(struct clients *c)
{
    if (c->level != store_level(c->node->store))
        clients_cluster_changed(c);
}

/* ---- Barriers ---- */

static void on_barrier_done(struct backend_barrier *barrier, int status)
{
    clients_post(map_entry(barrier, struct clients, barrier),
                 (struct news){.kind = NEWS_BARRIER, .barrier = {status, barrier->index}});
}

static void submit_barrier(struct inbox_item *item)
{
    struct clients *c = map_entry(item, struct clients, ask);
    c->barrier = (struct backend_barrier){.need_quorum = true, .done = on_barrier_done};
    node_rerun(c->node);
    barriers_submit(c->node->requests->barriers, &c->barrier);
}

/* The server's thread. */
static void ask_barrier(void *ctx)
{
    struct clients *c = ctx;
    c->ask.deliver = submit_barrier;
    inbox_put(&c->node->inbox, &c->ask);
}

/* ---- What it shows ---- */

struct clients_counts clients_counts(struct clients *c)
{
    return (struct clients_counts){.connected = c->server.client_count,
                                   .limit = c->server.most_clients,
                                   .refused = c->server.refusals,
                                   .copies = c->server.copies_made};
}

bool clients_overloader(struct clients *c, char name[STORE_CREDENTIAL_NAME_BYTES + 1])
{
    pthread_mutex_lock(&c->server.overloader_lock);
    memcpy(name, c->server.overloader, STORE_CREDENTIAL_NAME_BYTES + 1);
    pthread_mutex_unlock(&c->server.overloader_lock);
    return name[0] != '\0';
}

/* ---- Starting and stopping ---- */

/* Behind a wildcard, clients reach this host where its peers do. */
void clients_advertised(const struct node_options *o, char out[RAFT_ADDRESS_BYTES])
{
    out[0] = '\0';
    if (!o->client_address[0])
        return;
    const char *port = strrchr(o->client_address, ':');
    int host_bytes = (int)(strrchr(o->advertise, ':') - o->advertise);
    raft_net_advertised(o->client_address, out);
    if (raft_net_is_wildcard(o->client_address) &&
        !raft_net_advertised_near(o->client_address, o->advertise, out) &&
        host_bytes + strlen(port) < RAFT_ADDRESS_BYTES)
        snprintf(out, RAFT_ADDRESS_BYTES, "%.*s%s", host_bytes, o->advertise, port);
}

void clients_address_changed(struct clients *c)
{
    clients_advertised(c->node->options, c->address);
    raft_net_set_client_address(raft_driver_net(c->node->driver), c->address);
}

int clients_open(struct node *n)
{
    char path[NODE_PATH_BYTES];
    int listener = socket_listen(n->options->client_address);
    if (listener < 0) {
        snprintf(n->why, NODE_WHY_BYTES,
                 "cannot listen for clients on %s: %s. Give -client-addr a free port at an address "
                 "of this host",
                 n->options->client_address, uv_strerror(listener));
        return -EADDRNOTAVAIL;
    }
    struct clients *c = memory_zalloc(sizeof(*c));
    c->node = n;
    clients_advertised(n->options, c->address);
    node_path(n, "volume-copy", path);
    unlink(path);
    c->server.data_dir = n->dir.path;
    c->server.copy_path = memory_strdup(path);
    c->server.ctx = c;
    c->server.ask_barrier = ask_barrier;
    memcpy(c->server.member, n->dir.identity.name, sizeof(c->server.member));
    relay_open_sessions(c);
    server_init(&c->server, listener);
    n->clients = c;
    return 0;
}

void clients_start(struct clients *c)
{
    debug_assert_thread("main");
    c->server.store = c->node->store;
    clients_cluster_changed(c);
    thread_start(&c->thread, "clients", server_run, &c->server);
}

void clients_stop(struct clients *c)
{
    debug_assert_thread("main");
    clients_post(c, (struct news){.kind = NEWS_STOP});
    pthread_join(c->thread, NULL);
}

void clients_close(struct clients *c)
{
    barriers_cancel(&c->barrier);
    server_free(&c->server);
    relay_close_sessions(c);
    array_free(&c->cluster_message);
    c->node->clients = NULL;
    memory_free(c);
}
