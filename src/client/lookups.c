/* SPDX-License-Identifier: MIT */
#include "client/lookups.h"

#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "raft/net/net_state.h"

struct named_lookup {
    struct named_lookup *next;
    char address[RAFT_ADDRESS_BYTES];
    struct lookup *lookup;
    const struct addrinfo *untried; /* of its result; NULL: there is none yet */
};

/* The link to it, or the one at the end of the list. */
static struct named_lookup **find(struct lookups *lookups, const char *address)
{
    struct named_lookup **at = &lookups->first;
    while (*at && strcmp((*at)->address, address) != 0)
        at = &(*at)->next;
    return at;
}

static void drop(struct named_lookup **at)
{
    struct named_lookup *gone = *at;
    *at = gone->next;
    lookup_free(gone->lookup);
    memory_free(gone);
}

int lookups_peek(struct lookups *lookups, const char *address, struct sockaddr_storage *found)
{
    struct named_lookup **at = find(lookups, address);
    if (!*at) {
        struct lookup *lookup = NULL;
        int status = net_begin_lookup(address, NULL, found, &lookup);
        if (!lookup)
            return status;
        *at = memory_zalloc(sizeof(**at));
        (*at)->lookup = lookup;
        snprintf((*at)->address, sizeof((*at)->address), "%s", address);
    }
    struct named_lookup *l = *at;
    int status = l->untried ? 0 : lookup_result(l->lookup, 0, &l->untried);
    if (status == 0)
        memcpy(found, l->untried->ai_addr, l->untried->ai_addrlen);
    else if (status < 0)
        drop(at);
    return status;
}

bool lookups_advance(struct lookups *lookups, const char *address)
{
    struct named_lookup **at = find(lookups, address);
    if (!*at)
        return false; /* it is numeric */
    (*at)->untried = (*at)->untried->ai_next;
    if ((*at)->untried)
        return true;
    drop(at);
    return false;
}

void lookups_clear(struct lookups *lookups)
{
    while (lookups->first)
        drop(&lookups->first);
}
