/* SPDX-License-Identifier: MIT */
/*
 * server.h - HTTP and TLS, by libmicrohttpd.
 *
 * Each connection has a thread, so a handler may wait and a slow client delays no other. The
 * library's timeout counts only silence, and a client that trickles bytes could keep its connection
 * for ever. So each connection also has a deadline, except while its handler runs.
 *
 * A blocking query is such a waiting handler. It costs a sleeping thread, and watches its own
 * socket for the client's end; the library would neither time out a suspended connection nor notice
 * that.
 *
 * The library's messages can quote a request, and with it a token. They are logged only at startup.
 *
 * Thread: main.
 */
#ifndef RAFTFS_HTTP_SERVER_H
#define RAFTFS_HTTP_SERVER_H

/* Takes over a listening socket. TLS needs certificate_install() first. False after a message. */
bool server_start(int listener, bool is_loopback, bool tls);

/*
 * Whether a request with this Host header, or NULL, may be from a web page that has reached
 * loopback by DNS rebinding. TLS would have stopped that. Any thread.
 */
bool server_suspects_rebinding(const char *host);

/* How many queries may block at once: three quarters of the connections. Any thread. */
unsigned server_blocking_limit(void);

/* Waits until the PUT and DELETE requests in progress are answered, at most for a few seconds. */
void server_drain(void);

/* Closes the connections that are past their deadlines. Call it every second. */
void server_expire(void);

#endif
