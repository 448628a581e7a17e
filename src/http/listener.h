/* SPDX-License-Identifier: MIT */
/* listener.h - the listening socket, from -listen HOST:PORT. Thread: main. */
#ifndef RAFTFS_HTTP_LISTENER_H
#define RAFTFS_HTTP_LISTENER_H

#include <netdb.h>

struct listener {
    char host[NI_MAXHOST]; /* numeric once it is open */
    char port[NI_MAXSERV];
    struct sockaddr_storage address;
    socklen_t address_bytes;
    bool loopback;
    int fd;
};

/* False: it is neither HOST:PORT nor [IPV6]:PORT. */
bool listener_parse(struct listener *listener, const char *address);

/* Sets `address` and `loopback`. False after a message. */
bool listener_resolve(struct listener *listener);

/* Port 0 becomes a free one. False after a message. */
bool listener_open(struct listener *listener);

#endif
