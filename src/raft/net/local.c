/* SPDX-License-Identifier: MIT */
/*
 * local.c - recognizes this host's addresses, and chooses one to advertise.
 *
 * A node that listens on a wildcard must advertise another address: a peer that dialled a wildcard
 * or loopback address would reach itself.
 */
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "raft/net/net_state.h"

static bool is_any(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET)
        return ((const struct sockaddr_in *)address)->sin_addr.s_addr == htonl(INADDR_ANY);
    return address->sa_family == AF_INET6 &&
           IN6_IS_ADDR_UNSPECIFIED(&((const struct sockaddr_in6 *)address)->sin6_addr);
}

static bool is_loopback(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET)
        return ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) >> 24 == 127;
    if (address->sa_family != AF_INET6)
        return false;
    const struct in6_addr *six = &((const struct sockaddr_in6 *)address)->sin6_addr;
    return IN6_IS_ADDR_LOOPBACK(six) || (IN6_IS_ADDR_V4MAPPED(six) && six->s6_addr[12] == 127);
}

bool net_is_wildcard(const char *address)
{
    struct sockaddr_storage at;
    return net_numeric(address, &at) && is_any((struct sockaddr *)&at);
}

bool net_is_loopback(const char *address)
{
    struct sockaddr_storage at;
    if (net_numeric(address, &at))
        return is_loopback((struct sockaddr *)&at);
    return strncasecmp(address, "localhost:", strlen("localhost:")) == 0;
}

bool net_is_bound_to_loopback(const uv_tcp_t *tcp)
{
    struct sockaddr_storage at;
    int bytes = sizeof(at);
    return uv_tcp_getsockname(tcp, (struct sockaddr *)&at, &bytes) == 0 &&
           is_loopback((struct sockaddr *)&at);
}

/* Formats a numeric address, without its port. */
static bool host_text(const struct sockaddr *address, char out[NI_MAXHOST])
{
    socklen_t bytes =
        address->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
    return getnameinfo(address, bytes, out, NI_MAXHOST, NULL, 0, NI_NUMERICHOST) == 0;
}

/* A connection within a host has one address at both ends, or a loopback address. */
bool net_conn_is_local(const struct net_conn *c)
{
    struct sockaddr_storage here, there;
    int here_bytes = sizeof(here), there_bytes = sizeof(there);
    char here_text[NI_MAXHOST], there_text[NI_MAXHOST];
    if (uv_tcp_getsockname(&c->tcp, (struct sockaddr *)&here, &here_bytes) < 0 ||
        uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&there, &there_bytes) < 0)
        return false;
    return is_loopback((struct sockaddr *)&there) ||
           (host_text((struct sockaddr *)&here, here_text) &&
            host_text((struct sockaddr *)&there, there_text) && strcmp(here_text, there_text) == 0);
}

/* Ranks this host's addresses for advertising: a link-local one needs the link's name. */
static int worth(const struct ifaddrs *found)
{
    const struct sockaddr *a = found->ifa_addr;
    if (!a || !(found->ifa_flags & IFF_UP) || is_loopback(a))
        return 0;
    if (a->sa_family == AF_INET)
        return 2;
    return a->sa_family == AF_INET6 &&
                   !IN6_IS_ADDR_LINKLOCAL(&((const struct sockaddr_in6 *)a)->sin6_addr)
               ? 1
               : 0;
}

void raft_net_advertised(const char *listen, char out[RAFT_ADDRESS_BYTES])
{
    struct ifaddrs *all = NULL;
    const struct ifaddrs *best = NULL;
    char host[NI_MAXHOST] = "127.0.0.1";
    const char *port = strrchr(listen, ':');
    snprintf(out, RAFT_ADDRESS_BYTES, "%s", listen);
    if (!net_is_wildcard(listen) || getifaddrs(&all) < 0)
        return;
    for (const struct ifaddrs *found = all; found; found = found->ifa_next)
        if (worth(found) > (best ? worth(best) : 0))
            best = found;
    if (best)
        host_text(best->ifa_addr, host);
    snprintf(out, RAFT_ADDRESS_BYTES, strchr(host, ':') ? "[%s]%s" : "%s%s", host, port);
    freeifaddrs(all);
}
