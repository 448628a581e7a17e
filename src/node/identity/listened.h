/* SPDX-License-Identifier: MIT */
/*
 * listened.h - DIR/listened: the numeric address for which the host name in -addr stood last.
 *
 * A node cannot start before it listens, and a DNS server that is down may take many seconds to
 * fail. With this record the node need not wait. It is only a hint: it is not synced, and one that
 * cannot be read or written is like none. Thread: the main one, at the start.
 */
#ifndef RAFTFS_NODE_IDENTITY_LISTENED_H
#define RAFTFS_NODE_IDENTITY_LISTENED_H

#include "raft/raft.h"

/* False: there is no record for this -addr. */
bool listened_load(const char *data_dir, const char *address, char numeric[RAFT_ADDRESS_BYTES]);

void listened_save(const char *data_dir, const char *address, const char *numeric);

#endif
