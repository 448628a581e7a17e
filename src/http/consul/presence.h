/* SPDX-License-Identifier: MIT */
/*
 * presence.h - whether the node of a session without a TTL is gone: Consul's check serfHealth.
 *
 * A member is gone once it is removed, or the leader has not heard from it for `lock_lease`. Each
 * server learns that from its samples of .status, so a session costs no log entry and no lease, and
 * outlives its server. What the leader thinks counts, since two followers may be cut from each
 * other. While that is unknown, every member is present, and afterwards the time starts again.
 *
 * A silence that no server has seen would keep a dead holder's lock. So a member's own servers also
 * know it as gone once its machine has rebooted.
 *
 * No .status shows a client. A session of one has `lock_lease` as a hidden TTL, and each server of
 * that client renews it from the first sweep that finds it.
 *
 * Any thread.
 */
#ifndef RAFTFS_HTTP_CONSUL_PRESENCE_H
#define RAFTFS_HTTP_CONSUL_PRESENCE_H

#include <jansson.h>
#include <stdint.h>

#include "access/facts.h"

/* Takes a fresh sample. Returns whether sessions may have to be ended or renewed because of it. */
bool presence_note(const struct facts *facts);

/*
 * A node, as a session stores it: the member of that name, or else this server's own node. Sets
 * *ttl_ms if the session must be renewed. After presence_note().
 */
json_t *presence_describe(const char *name, uint64_t *ttl_ms);

/* Whether this server's node is one. */
bool presence_is_client(void);

/* Both take NULL, or any other value. `revision` is that of the session's creation. */
bool presence_is_gone(const json_t *node, uint64_t revision);
bool presence_is_own_client(const json_t *node);

#endif
