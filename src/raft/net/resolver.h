/* SPDX-License-Identifier: MIT */
/*
 * resolver.h - looks host names up, each on a thread of its own.
 *
 * getaddrinfo(3) can take many seconds, and cannot be cancelled. On libuv's pool it would wait
 * behind reads of a stalled disk and delay others in turn, and the loop could not close before it
 * has returned. So its thread is detached, and freeing a lookup abandons it.
 *
 * A lookup belongs to the thread that started it, or to its own once it is abandoned.
 */
#ifndef RAFTFS_RAFT_NET_RESOLVER_H
#define RAFTFS_RAFT_NET_RESOLVER_H

#include <uv.h>

struct lookup;

/* `wake`, unless NULL, is sent when the thread ends. It is not used after lookup_free(). */
struct lookup *lookup_start(const char *host, const char *port, uv_async_t *wake);
void lookup_free(struct lookup *lookup); /* or NULL */

/*
 * Waits at most until clock_mono_us() says `until_us`: 0 polls, UINT64_MAX has no limit. Returns
 * LOOKUP_PENDING, an error of libuv, or 0 with a list that lasts as long as the lookup.
 */
enum { LOOKUP_PENDING = 1 };
int lookup_result(struct lookup *lookup, uint64_t until_us, const struct addrinfo **found);

/* On the caller's thread. Returns an error of libuv, or 0 with a list for uv_freeaddrinfo(). */
int lookup_now(const char *host, const char *port, struct addrinfo **found);

#endif
