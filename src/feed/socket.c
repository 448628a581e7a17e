/* SPDX-License-Identifier: MIT */
#include "feed/socket.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "raft/net/net_state.h"

enum {
    BACKLOG = 4096,
    /* Unsent bytes in the kernel, which a peer that never reads could grow to megabytes. */
    UNSENT_BYTES = 128 * 1024,
};

static socklen_t length_of(const struct sockaddr_storage *address)
{
    return address->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6)
                                          : sizeof(struct sockaddr_in);
}

static int new_socket(const struct sockaddr_storage *address)
{
    int fd = socket(address->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -errno;
    /* Accepted sockets inherit both. */
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){UNSENT_BYTES}, sizeof(int));
    return fd;
}

static int close_failed(int fd)
{
    int status = -errno;
    close(fd);
    return status;
}

int socket_listen(const char *text)
{
    struct sockaddr_storage address;
    int status = net_find_own(text, 0, &address);
    int fd = status < 0 ? status : new_socket(&address);
    if (fd < 0)
        return fd;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(fd, (struct sockaddr *)&address, length_of(&address)) < 0 || listen(fd, BACKLOG) < 0)
        return close_failed(fd);
    return fd;
}

int socket_accept(int listener, char remote[RAFT_ADDRESS_BYTES])
{
    struct sockaddr_storage address;
    socklen_t bytes = sizeof(address);
    char host[64] = "?", port[8] = "0";
    int fd = accept4(listener, (struct sockaddr *)&address, &bytes, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0)
        return -errno;
    getnameinfo((struct sockaddr *)&address, bytes, host, sizeof(host), port, sizeof(port),
                NI_NUMERICHOST | NI_NUMERICSERV);
    snprintf(remote, RAFT_ADDRESS_BYTES, strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
    return fd;
}

int socket_dial(const struct sockaddr_storage *address)
{
    int fd = new_socket(address);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)address, length_of(address)) < 0 &&
        errno != EINPROGRESS)
        return close_failed(fd);
    return fd;
}
