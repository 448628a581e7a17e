/* SPDX-License-Identifier: MIT */
/*
 * wish.h - what a line that is written to .raft/members/NAME asks for.
 *
 * It has an address, or `voter` or `nonvoter`, or both in any order. Pure; any thread.
 */
#ifndef RAFTFS_NODE_REQUESTS_WISH_H
#define RAFTFS_NODE_REQUESTS_WISH_H

#include <stdbool.h>

#include "raft/net/net.h"

enum role { ROLE_ANY, ROLE_VOTER, ROLE_NONVOTER };

struct wish {
    enum role role;
    char address[RAFT_ADDRESS_BYTES]; /* empty: as it is */
};

/* False: it is no such line. */
bool wish_parse(struct wish *wish, const char *line);

#endif
