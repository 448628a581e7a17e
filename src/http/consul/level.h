/* SPDX-License-Identifier: MIT */
/*
 * level.h - the names for ?keys&separator=/, without all that is beneath them.
 *
 * A subdirectory is shown only if it holds a key, and one key proves that: its witness. So this
 * lists the level, looks for witnesses in the local replica, and lists the level again in one
 * transaction with them. A subdirectory without a witness is read whole there. The result is thus
 * one consistent readout, which gives the same names as the whole tree.
 *
 * If the witnesses do not fit into a transaction or keep changing, it reads the whole tree. What
 * exceeds a transaction's results is left to walk.h.
 *
 * Thread: a connection's.
 */
#ifndef RAFTFS_HTTP_CONSUL_LEVEL_H
#define RAFTFS_HTTP_CONSUL_LEVEL_H

#include "http/consul/readout.h"

/* Returns a refusal, or status 0 and a readout with one section. The caller frees it in any case.
 */
struct reply level_read(struct readout **readout, const struct scope *scope, bool stale);

#endif
