/* SPDX-License-Identifier: MIT */
/*
 * socket.h - the TCP sockets of the feed: listening, accepting, dialling, and host name lookups.
 *
 * All sockets are non-blocking. Functions that return one give a negative errno on failure.
 */
#ifndef RAFTFS_FEED_SOCKET_H
#define RAFTFS_FEED_SOCKET_H

#include <sys/socket.h>

#include "raft/net/resolver.h"
#include "raft/raft.h"

/* Waits for the resolver. The error is libuv's, for uv_strerror(). */
int socket_listen(const char *address);

int socket_accept(int listener, char remote[RAFT_ADDRESS_BYTES]);
int socket_dial(const struct sockaddr_storage *address);

/*
 * Picks the nth address of HOST:PORT, modulo their number. Returns 0, an error of libuv, or
 * LOOKUP_PENDING: then call it again. `*lookup` is NULL at first, and is for lookup_free().
 */
int socket_resolve(const char *address, unsigned nth, struct lookup **lookup,
                   struct sockaddr_storage *found);

#endif
