/* SPDX-License-Identifier: MIT */
/*
 * votes.h - who owns a vote, and who only holds it; pure functions of a configuration.
 *
 * The operator has put the votes where they are for a reason, such as one in each data centre. So a
 * vote that moves to a standby is only *lent*. Its *owner* becomes a standby with a *claim to the
 * vote*, which names the *borrower*. Every other voter owns its vote. A claim whose borrower was
 * removed or demoted is *vacant*, and the next standby to be promoted borrows it.
 *
 * Claims have no part in any quorum. standby.c decides when a vote moves.
 */
#ifndef RAFTFS_RAFT_CORE_VOTES_H
#define RAFTFS_RAFT_CORE_VOTES_H

#include "raft/raft.h"

/*
 * Makes `c` joint, or adds to its change: the standby `to` votes in place of `from`, which becomes
 * a standby.
 */
void votes_move(struct raft_config *c, struct raft_member *from, struct raft_member *to);

/* The standby `to` becomes one more voter. */
void votes_add(struct raft_config *c, struct raft_member *to);

/* `new` is the same node as `old`, with another directory. It need not be in `c` yet. */
void votes_inherit(struct raft_config *c, const struct raft_member *old, struct raft_member *new);

/* After any change: ends the claims of those that are no standbys, and the loans to non-voters. */
void votes_tidy(struct raft_config *c);

/* Whether all claims are as described above. */
bool votes_are_valid(const struct raft_config *c);

/* Of several standbys, the highest in rank should get the vote of `from`; NULL: a vacant one. */
int votes_rank(const struct raft_member *standby, const struct raft_member *from);

/* Whether the voters that own their votes are a majority of the incoming voters. */
bool votes_owners_have_majority(const struct raft_config *c);

#endif
