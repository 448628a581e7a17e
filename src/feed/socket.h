/* SPDX-License-Identifier: MIT */
/*
 * socket.h - the TCP sockets of the feed: listening, accepting and dialling.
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

#endif
