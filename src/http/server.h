/* SPDX-License-Identifier: MIT */
/*
 * server.h - HTTP and TLS, by libmicrohttpd.
 *
 * Each connection has a thread, so a handler may wait and a slow client delays no other. The
 * library's timeout counts only silence, and a client that trickles bytes could keep its connection
 * for ever. So each connection also has a deadline, except while its handler runs.
 *
 * The library's messages can quote a request, and with it a token. They are logged only at startup.
 *
 * Thread: main.
 */
#ifndef RAFTFS_HTTP_SERVER_H
#define RAFTFS_HTTP_SERVER_H

#include <stdbool.h>

/* Takes over a listening socket. The texts are PEM, or NULL without TLS. False after a message. */
bool server_start(int listener, const char *certificate, const char *private_key);

/* Closes the connections that are past their deadlines. Call it every second. */
void server_expire(void);

#endif
