/* SPDX-License-Identifier: MIT */
/*
 * lookups.h - the host names that a client is resolving, and their addresses that it has not tried.
 *
 * A lookup outlives the attempt that started it. However slow DNS is, the client can try other
 * members meanwhile, and a later attempt uses the result. A name is looked up again once each of
 * its addresses has been tried.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_CLIENT_LOOKUPS_H
#define RAFTFS_CLIENT_LOOKUPS_H

#include <sys/socket.h>

#include "raft/net/resolver.h"

/* All zero is an empty one. */
struct lookups {
    struct named_lookup *first;
};

/* The next address of HOST:PORT. 0, an error of libuv, or LOOKUP_PENDING: then call it again. */
int lookups_peek(struct lookups *lookups, const char *address, struct sockaddr_storage *found);

/* The address that lookups_peek() gave is being tried. True: the name has another. */
bool lookups_advance(struct lookups *lookups, const char *address);

void lookups_clear(struct lookups *lookups);

#endif
