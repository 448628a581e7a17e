/* SPDX-License-Identifier: MIT */
/*
 * blocking.h - Consul's blocking queries: a GET that waits until its answer is news to the client.
 *
 * While the client's index is current, a query sleeps until the tracker (tracker.h) has a later
 * mark for its scope. Then it reads. So an event is only a reason to look, and none before the
 * sleep is lost. Whether the index of a key is current takes a read; for a prefix the tracker
 * knows.
 *
 * An answer that is no news keeps the client's index. Servers whose events began at different
 * indexes thus agree on the latest of them.
 *
 * Equal queries sleep together in a round, and share the one read that begins after it has ended.
 * A thousand watchers of one key thus cost the mount one read for each change.
 *
 * While there is a round, the thread `tracker` keeps .raft/events open and ends the rounds that it
 * concerns. While no event comes, it makes one linearizable read every two seconds, however many
 * queries sleep. If that fails, silence proves nothing, and they read for themselves.
 *
 * Thread: a connection's, which sleeps on its round and its socket.
 */
#ifndef RAFTFS_HTTP_CONSUL_BLOCKING_H
#define RAFTFS_HTTP_CONSUL_BLOCKING_H

#include "http/consul/query.h"

/* Answers once the index is outdated, after wait_ms, or when the client closes the socket. */
struct reply blocking_query(const struct query *query, uint64_t index, uint64_t wait_ms,
                            int socket);

/* Without a quorum no events come, so all but ?stale queries read again. Any thread. */
void blocking_note_outage(void);

#endif
