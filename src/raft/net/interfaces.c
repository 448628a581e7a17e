/* SPDX-License-Identifier: MIT */
/*
 * interfaces.c - compares addresses with those of this host's interfaces.
 *
 * A bootstrapping peer is told which addresses of a name cannot be another node's: those of this
 * host, and those of a family on which this node does not listen.
 */
#include <ifaddrs.h>
#include <netdb.h>
#include <string.h>

#include "raft/net/net_state.h"

enum { MAPPED_AT = 12, LOOPBACK_NET = 127 };

struct in6_addr net_ip_of(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET6)
        return ((const struct sockaddr_in6 *)address)->sin6_addr;
    struct in6_addr ip = {.s6_addr = {[MAPPED_AT - 2] = 0xff, [MAPPED_AT - 1] = 0xff}};
    memcpy(ip.s6_addr + MAPPED_AT, &((const struct sockaddr_in *)address)->sin_addr, 4);
    return ip;
}

uint8_t net_family_of(const struct in6_addr *ip)
{
    return IN6_IS_ADDR_V4MAPPED(ip) ? RAFT_NET_IPV4 : RAFT_NET_IPV6;
}

uint8_t net_listened_families(const struct raft_net *net)
{
    struct sockaddr_storage at;
    int bytes = sizeof(at);
    if (uv_tcp_getsockname(&net->listener, (struct sockaddr *)&at, &bytes) < 0)
        return RAFT_NET_IPV4 | RAFT_NET_IPV6;
    struct in6_addr ip = net_ip_of((struct sockaddr *)&at);
    return IN6_IS_ADDR_UNSPECIFIED(&ip) ? RAFT_NET_IPV4 | RAFT_NET_IPV6 : net_family_of(&ip);
}

static bool is_loopback(const struct in6_addr *ip)
{
    return IN6_IS_ADDR_V4MAPPED(ip) ? ip->s6_addr[MAPPED_AT] == LOOPBACK_NET
                                    : IN6_IS_ADDR_LOOPBACK(ip);
}

static bool is_of_interface(const struct ifaddrs *all, const struct in6_addr *ip)
{
    for (; all; all = all->ifa_next) {
        const struct sockaddr *a = all->ifa_addr;
        if (!a || (a->sa_family != AF_INET && a->sa_family != AF_INET6))
            continue;
        struct in6_addr own = net_ip_of(a);
        if (IN6_ARE_ADDR_EQUAL(&own, ip))
            return true;
    }
    return false;
}

/* A loopback address means the host of the node that has resolved it. */
static bool is_own(const struct net_conn *c, const struct ifaddrs *all, const struct in6_addr *ip)
{
    return is_loopback(ip) ? net_conn_is_local(c) : is_of_interface(all, ip);
}

/* Not by bind(2), which accepts any address under net.ipv4.ip_nonlocal_bind. */
static bool is_on_this_host(const struct sockaddr *address)
{
    const struct in6_addr ip = net_ip_of(address);
    struct ifaddrs *all;
    if (is_loopback(&ip))
        return true;
    if (getifaddrs(&all) < 0)
        return false;
    const bool found = is_of_interface(all, &ip);
    freeifaddrs(all);
    return found;
}

/* It starts no thread, which might still be running when the daemon forks into the background. */
bool raft_net_is_on_this_host(const char *address, bool may_grow)
{
    struct sockaddr_storage numeric;
    struct addrinfo *all = nullptr;
    if (raft_net_is_wildcard(address)) /* connecting to it reaches this host */
        return true;
    if (net_numeric(address, &numeric))
        return is_on_this_host((struct sockaddr *)&numeric);
    bool is_here = net_lookup_now(address, &all) == 0;
    for (const struct addrinfo *found = all; is_here && found; found = found->ai_next) {
        const struct in6_addr ip = net_ip_of(found->ai_addr);
        is_here = may_grow ? is_loopback(&ip) : is_on_this_host(found->ai_addr);
    }
    uv_freeaddrinfo(all);
    return is_here;
}

void net_describe_host(const struct net_conn *c, const struct raft_net_join *join,
                       struct raft_net_newcomer *self)
{
    struct ifaddrs *all = NULL;
    self->families = net_listened_families(c->net);
    if (join->ip_count == 0 || getifaddrs(&all) < 0)
        return;
    for (unsigned i = 0; i < join->ip_count; i++)
        if (is_own(c, all, &join->ips[i]))
            self->own_ips |= (uint16_t)(1u << i);
    freeifaddrs(all);
}
