/* SPDX-License-Identifier: MIT */
/*
 * HOST:PORT to socket addresses. A numeric host, in brackets if it is IPv6, costs nothing; only a
 * name goes to the resolver (resolver.c), and may stand for several.
 */
#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "raft/net/net_state.h"
#include "raft/net/resolver.h"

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

int net_begin_lookup(const char *text, uv_async_t *wake, struct sockaddr_storage *numeric,
                     struct lookup **lookup)
{
    char host[RAFT_ADDRESS_BYTES];
    const char *port;
    if (!split(text, host, &port))
        return UV_EINVAL;
    if (is_numeric(host, port, numeric))
        return 0;
    *lookup = lookup_start(host, port, wake);
    return LOOKUP_PENDING;
}

int net_lookup_now(const char *text, struct addrinfo **found)
{
    char host[RAFT_ADDRESS_BYTES];
    const char *port;
    return split(text, host, &port) ? lookup_now(host, port, found) : UV_EINVAL;
}

/* ---- Dialling ---- */

/* Each peer and each RPC has at most one. */
struct net_lookup {
    struct net_lookup *next;
    struct lookup *lookup;
    unsigned nth;
    net_resolved_fn *done;
    uint64_t key;
};

void net_resolve(struct raft_net *net, const char *text, unsigned nth, net_resolved_fn *done,
                 uint64_t key)
{
    struct sockaddr_storage address;
    struct lookup *lookup = NULL;
    int status = net_begin_lookup(text, &net->resolved, &address, &lookup);
    if (!lookup) {
        done(net, key, status == 0 && nth == 0 ? (struct sockaddr *)&address : NULL, status);
        return;
    }
    struct net_lookup *l = memory_alloc(sizeof(*l));
    *l = (struct net_lookup){net->lookups, lookup, nth, done, key};
    net->lookups = l;
}

/* `done` may change the list, so each search restarts. */
static bool deliver_one(struct raft_net *net)
{
    for (struct net_lookup **at = &net->lookups, *l; (l = *at); at = &l->next) {
        const struct addrinfo *found;
        int status = lookup_result(l->lookup, 0, &found);
        if (status == LOOKUP_PENDING)
            continue;
        *at = l->next;
        for (unsigned i = 0; found && i < l->nth; i++)
            found = found->ai_next;
        l->done(net, l->key, found ? found->ai_addr : NULL, status);
        lookup_free(l->lookup);
        memory_free(l);
        return true;
    }
    return false;
}

void net_resolver_deliver(uv_async_t *resolved)
{
    while (deliver_one(resolved->data))
        continue;
    net_join_resolved(resolved->data);
}

void net_resolver_abandon(struct raft_net *net)
{
    for (struct net_lookup *l; (l = net->lookups); memory_free(l)) {
        net->lookups = l->next;
        lookup_free(l->lookup);
    }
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
    struct lookup *lookup = NULL;
    const struct addrinfo *all;
    int rc = net_begin_lookup(text, NULL, out, &lookup);
    if (!lookup)
        return rc < 0 ? rc : try_bind(*out);
    rc = lookup_result(lookup, limit_ms ? clock_mono_us() + limit_ms * 1000ull : UINT64_MAX, &all);
    for (const struct addrinfo *found = all; found; found = found->ai_next) {
        *out = (struct sockaddr_storage){0};
        memcpy(out, found->ai_addr, found->ai_addrlen);
        rc = try_bind(*out);
        if (rc == 0)
            break;
    }
    lookup_free(lookup);
    return rc == LOOKUP_PENDING ? UV_ETIMEDOUT : rc;
}
