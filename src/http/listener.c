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

/* The socket, or -errno. */
static int listen_at(const struct addrinfo *address)
{
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -errno;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
        bind(fd, address->ai_addr, address->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0)
        return fd;
    int error = errno;
    close(fd);
    return -error;
}

bool listener_open(struct listener *l)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found;
    int error = getaddrinfo(l->host, l->port, &hints, &found);
    if (error) {
        report_error("cannot resolve %s: %s; check -listen", l->host, gai_strerror(error));
        return false;
    }
    l->fd = listen_at(found);
    freeaddrinfo(found);
    if (l->fd < 0) {
        report_error("cannot listen on %s, port %s: %s; choose another address with -listen",
                     l->host, l->port, strerror(-l->fd));
        return false;
    }
    struct sockaddr_storage bound;
    socklen_t bytes = sizeof(bound);
    if (getsockname(l->fd, (struct sockaddr *)&bound, &bytes) == 0)
        getnameinfo((struct sockaddr *)&bound, bytes, l->host, sizeof(l->host), l->port,
                    sizeof(l->port), NI_NUMERICHOST | NI_NUMERICSERV);
    l->loopback = strncmp(l->host, "127.", 4) == 0 || strcmp(l->host, "::1") == 0;
    return true;
}
