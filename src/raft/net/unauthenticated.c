/* SPDX-License-Identifier: MIT */
/*
 * unauthenticated.c - limits and logs unauthenticated connections.
 *
 * Anyone can connect, and has NET_GREETING_MS to complete the handshake. So that idle connections
 * cannot lock members out, their number is limited, and beyond the limit the oldest is closed. A
 * member needs only a round trip or two.
 *
 * Refusals are logged once per host and minute, for up to NET_REFUSED_HOSTS hosts; the rest are
 * only counted.
 */
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "raft/net/net_state.h"

/* This host's slot, or one whose minute is over; NULL if all are in use. */
static struct net_refused_host *find_place(struct raft_net *net, const char *host)
{
    struct net_refused_host *free = NULL;
    for (int i = 0; i < NET_REFUSED_HOSTS; i++) {
        struct net_refused_host *s = &net->refused_hosts[i];
        if (strcmp(s->host, host) == 0)
            return s;
        if (s->reported_ms == 0 || uv_now(net->loop) >= s->reported_ms + NET_REPORT_EVERY_MS)
            free = s;
    }
    if (free)
        *free = (struct net_refused_host){0};
    return free;
}

void net_refuse_unauthenticated(struct net_conn *c, const char *why)
{
    struct raft_net *net = c->net;
    char host[sizeof(net->refused_hosts[0].host)];
    const char *port = strrchr(c->remote, ':');
    snprintf(host, sizeof(host), "%.*s", port ? (int)(port - c->remote) : 0, c->remote);
    net->refusals++;
    struct net_refused_host *s = find_place(net, host);
    if (!s || !net_may_report(net, &s->reported_ms))
        return;
    memcpy(s->host, host, sizeof(host));
    report_warn("a connection from %s is refused: %s", c->remote, why);
}

void net_limit_accepted(struct raft_net *net)
{
    struct net_conn *oldest = NULL;
    if (net->conn_count <= NET_MAX_ACCEPTED + 2 * NET_MAX_PEERS)
        return;
    for (struct net_conn *c = net->conns; c; c = c->next)
        if (!c->role->dials && !c->greeted && !c->closing)
            oldest = c;
    if (oldest)
        net_conn_close(oldest, UV_EMFILE);
}
