/* SPDX-License-Identifier: MIT */
/*
 * member_spec.h - parses a member specification: a line written to .raft/members/NAME.
 *
 * It has an address, `voter` or `nonvoter`, or both in any order. Pure; any thread.
 */
#ifndef RAFTFS_NODE_ADMIN_MEMBER_SPEC_H
#define RAFTFS_NODE_ADMIN_MEMBER_SPEC_H

#include "raft/net/net.h"

enum role { ROLE_ANY, ROLE_VOTER, ROLE_NONVOTER };

struct member_spec {
    enum role role;
    char address[RAFT_ADDRESS_BYTES]; /* empty: unchanged */
};

/* False: invalid syntax. */
bool member_spec_parse(struct member_spec *spec, const char *line);

#endif
