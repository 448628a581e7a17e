/* SPDX-License-Identifier: MIT */
/*
 * socket.h - the TCP sockets of the feed: listening, accepting, dialling, and host name lookups.
 *
 * All sockets are non-blocking. Functions that return one give a negative errno on failure.
 */
#ifndef RAFTFS_FEED_SOCKET_H
#define RAFTFS_FEED_SOCKET_H

#include <sys/socket.h>

#include "raft/raft.h"

/* Waits for the resolver. The error is libuv's, for uv_strerror(). */
int socket_listen(const char *address);

int socket_accept(int listener, char remote[RAFT_ADDRESS_BYTES]);
int socket_dial(const struct sockaddr_storage *address);

/*
 * Looks HOST:PORT up, and picks its nth address modulo their number. A name takes a detached
 * thread, because getaddrinfo(3) cannot be cancelled; the caller polls, and may free it at any
 * time.
 */
struct socket_lookup;
struct socket_lookup *socket_lookup_start(const char *address, unsigned nth);
void socket_lookup_free(struct socket_lookup *lookup); /* or NULL */

/* 0, SOCKET_LOOKUP_PENDING, or an error of libuv. */
enum { SOCKET_LOOKUP_PENDING = 1 };
int socket_lookup_poll(struct socket_lookup *lookup, struct sockaddr_storage *found);

#endif
