/* SPDX-License-Identifier: MIT */
/*
 * HOST:PORT to socket addresses. A numeric host, in brackets if it is IPv6, costs nothing; only a
 * name goes to the resolver (resolver.c), and may stand for several.
 */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "raft/net/net_state.h"

/* Splits the text; false if it is not HOST:PORT. */
static bool split(const char *text, char host[RAFT_ADDRESS_BYTES], const char **port)
{
    const char *colon = strrchr(text, ':');
    if (!colon || colon == text || (size_t)(colon - text) >= RAFT_ADDRESS_BYTES)
        return false;
    size_t bytes = (size_t)(colon - text);
    if (text[0] == '[' && bytes > 2 && text[bytes - 1] == ']') {
        text++;
        bytes -= 2;
    }
    memcpy(host, text, bytes);
    host[bytes] = '\0';
    *port = colon + 1;
    return true;
}

static bool is_numeric(const char *host, const char *port, struct sockaddr_storage *out)
{
    int number = atoi(port);
    return uv_ip4_addr(host, number, (struct sockaddr_in *)out) == 0 ||
           uv_ip6_addr(host, number, (struct sockaddr_in6 *)out) == 0;
}

bool net_numeric(const char *text, struct sockaddr_storage *out)
{
    char host[RAFT_ADDRESS_BYTES];
    const char *port;
    return split(text, host, &port) && is_numeric(host, port, out);
}

void net_resolve(struct raft_net *net, const char *text, unsigned nth, net_resolved_fn *done,
                 uint64_t key)
{
    char host[RAFT_ADDRESS_BYTES];
    const char *port;
    struct sockaddr_storage address;
    if (!split(text, host, &port)) {
        done(net, key, NULL, UV_EINVAL);
        return;
    }
    if (is_numeric(host, port, &address)) {
        done(net, key, nth == 0 ? (struct sockaddr *)&address : NULL, 0);
        return;
    }
    net_resolver_start(net, host, port, nth, done, key);
}

/* ---- Listening ---- */

/* With a socket of its own, since a libuv handle keeps the family of its first attempt. */
static int try_bind(struct sockaddr_storage address)
{
    bool is_ipv6 = address.ss_family == AF_INET6;
    if (is_ipv6)
        ((struct sockaddr_in6 *)&address)->sin6_port = 0;
    else
        ((struct sockaddr_in *)&address)->sin_port = 0;
    int fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return uv_translate_sys_error(errno);
    socklen_t bytes = is_ipv6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
    int rc = bind(fd, (struct sockaddr *)&address, bytes) < 0 ? uv_translate_sys_error(errno) : 0;
    close(fd);
    return rc;
}

int net_find_own(const char *text, unsigned limit_ms, struct sockaddr_storage *out)
{
    char host[RAFT_ADDRESS_BYTES];
    const char *port;
    struct addrinfo *all;
    if (!split(text, host, &port))
        return UV_EINVAL;
    if (is_numeric(host, port, out))
        return try_bind(*out);
    int rc = net_getaddrinfo_within(host, port, limit_ms, &all);
    for (const struct addrinfo *found = all; found; found = found->ai_next) {
        *out = (struct sockaddr_storage){0};
        memcpy(out, found->ai_addr, found->ai_addrlen);
        rc = try_bind(*out);
        if (rc == 0)
            break;
    }
    uv_freeaddrinfo(all);
    return rc;
}
