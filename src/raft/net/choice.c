/* SPDX-License-Identifier: MIT */
/*
 * choice.c - learns from its first connections whether peers can reach this node, and where.
 *
 * A node that listens on a wildcard advertises its source address (local.c) towards the first other
 * host that it connects to, or that asks it to admit or be admitted. That is known before either
 * side names an address on that connection, so the start waits for no name, and the first node of a
 * cluster needs no -join. A name may lead to this host too: a connection within the host counts
 * only until there is one to another host, and one through loopback never does.
 */
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "raft/net/net_state.h"

void raft_net_choose_address(struct raft_net *net,
                             void (*on_chosen)(void *ctx, const char *address), void *ctx)
{
    net->choice = (struct net_choice){NET_CHOICE_OPEN, on_chosen, ctx};
}

void raft_net_set_client_address(struct raft_net *net, const char *address)
{
    snprintf(net->identity.client_address, sizeof(net->identity.client_address), "%s", address);
    raft_net_report_soon(net);
}

/* A peer learns an address only from a handshake. */
static void greet_again(const struct net_conn *chooser)
{
    for (struct net_conn *c = chooser->net->conns; c; c = c->next)
        if (c->role->dials && c->peer && c->peer != chooser->peer)
            net_conn_close(c, 0);
}

void net_choose_address(struct net_conn *c)
{
    struct raft_net *net = c->net;
    struct net_choice *choice = &net->choice;
    char address[RAFT_ADDRESS_BYTES];
    if (choice->state == NET_CHOICE_FINAL)
        return;
    enum net_choice_state next = net_conn_is_local(c) ? NET_CHOICE_LOCAL : NET_CHOICE_FINAL;
    if (next == choice->state || !net_conn_source(c, net->identity.listen, address))
        return;
    choice->state = next;
    if (strcmp(address, net->identity.address) == 0)
        return;
    report_info("advertising %s, from which this node reaches %s", address, c->remote);
    memcpy(net->identity.address, address, sizeof(address));
    memcpy(net->join.join.address, address, sizeof(address));
    greet_again(c);
    choice->on_chosen(choice->ctx, address);
}

/* ---- A forgotten -addr ---- */

/* With -advertise, a tunnel may lead to the loopback address. */
void net_note_dial(struct raft_net *net, const struct sockaddr *address)
{
    if (net->is_confined || net_sockaddr_is_loopback(address) ||
        strcmp(net->identity.address, net->identity.listen) != 0 ||
        !net_is_bound_to_loopback(&net->listener))
        return;
    net->is_confined = true;
    report_warn(RAFT_NET_CONFINED, net->identity.listen, strrchr(net->identity.listen, ':'));
}

bool raft_net_is_confined(const struct raft_net *net)
{
    return net->is_confined;
}

bool raft_net_name_is_loopback(const struct raft_net *net)
{
    return net->name_is_loopback && strcmp(net->identity.address, net->identity.listen) == 0;
}
