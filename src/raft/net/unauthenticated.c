/* SPDX-License-Identifier: MIT */
/*
 * unauthenticated.c - who dials this node without a right to.
 *
 * Anybody can open connections, and everybody has a moment to greet (NET_GREETING_MS). So that many
 * who say nothing keep no member out, there is a limit, beyond which the oldest of them makes room
 * for the newest: a member greets within a round trip or two.
 *
 * A refusal is one line in the log for each host and minute; NET_REFUSED_HOSTS hosts have a line of
 * their own, more are only counted.
 */
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "raft/net/net_state.h"

/* The place of this host, or one whose minute is over; NULL: all are taken. */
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
