/* SPDX-License-Identifier: MIT */
#include "http/listener.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/report.h"

bool listener_parse(struct listener *l, const char *address)
{
    const char *colon = strrchr(address, ':');
    if (!colon)
        return false;
    const char *port = colon + 1;
    size_t digits = strspn(port, "0123456789"), bytes = (size_t)(colon - address);
    if (digits == 0 || digits > 5 || port[digits] != '\0' || strtol(port, NULL, 10) > 65535)
        return false;
    if (bytes >= 2 && address[0] == '[' && colon[-1] == ']') {
        address++;
        bytes -= 2;
    } else if (memchr(address, ':', bytes)) {
        return false;
    }
    snprintf(l->host, sizeof(l->host), "%.*s", (int)bytes, address);
    snprintf(l->port, sizeof(l->port), "%s", port);
    return bytes > 0 && bytes < sizeof(l->host);
}

static bool is_loopback(const struct sockaddr_storage *address)
{
    const struct in6_addr *ipv6 = &((const struct sockaddr_in6 *)address)->sin6_addr;
    if (address->ss_family == AF_INET)
        return ntohl(((const struct sockaddr_in *)address)->sin_addr.s_addr) >> 24 ==
               IN_LOOPBACKNET;
    return IN6_IS_ADDR_LOOPBACK(ipv6) ||
           (IN6_IS_ADDR_V4MAPPED(ipv6) && ipv6->s6_addr[12] == IN_LOOPBACKNET);
}

bool listener_resolve(struct listener *l)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found;
    int error = getaddrinfo(l->host, l->port, &hints, &found);
    if (error) {
        report_error("cannot resolve %s: %s; check -listen", l->host, gai_strerror(error));
        return false;
    }
    l->address_bytes = found->ai_addrlen;
    memcpy(&l->address, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    l->loopback = is_loopback(&l->address);
    return true;
}

/* The socket, or -errno. */
static int listen_at(const struct sockaddr *address, socklen_t bytes)
{
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -errno;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
        bind(fd, address, bytes) == 0 && listen(fd, SOMAXCONN) == 0)
        return fd;
    int error = errno;
    close(fd);
    return -error;
}

bool listener_open(struct listener *l)
{
    struct sockaddr *address = (struct sockaddr *)&l->address;
    l->fd = listen_at(address, l->address_bytes);
    if (l->fd < 0) {
        report_error("cannot listen on %s, port %s: %s; choose another address with -listen",
                     l->host, l->port, strerror(-l->fd));
        return false;
    }
    if (getsockname(l->fd, address, &l->address_bytes) == 0)
        getnameinfo(address, l->address_bytes, l->host, sizeof(l->host), l->port, sizeof(l->port),
                    NI_NUMERICHOST | NI_NUMERICSERV);
    return true;
}
