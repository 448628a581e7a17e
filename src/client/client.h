/* SPDX-License-Identifier: MIT */
/*
 * client.h - a client (-connect): mounts one volume without being a member.
 *
 * It keeps a replica of the volume in an ordinary store, which any member feeds (feed/protocol.h).
 * The mount is a member's, over another implementation of backend.h.
 *
 *     member <--uplink.c--> inflow.c --> replica.c --> store <--queries-- mount
 *                  ^------------------- backend.c <------barriers--------'
 *
 * One event loop serves the mount and the connection, and the apply thread does all that waits for
 * the disk. The data directory is only a cache (cache_dir.h).
 */
#ifndef RAFTFS_CLIENT_CLIENT_H
#define RAFTFS_CLIENT_CLIENT_H

#include "daemon/mount_life.h"

/* As node_run() and node_preflight(), for options with `connect`. */
int client_run(const struct node_options *options, struct mount_life *life,
               void (*on_serving)(void), char why[NODE_WHY_BYTES]);
int client_preflight(const struct node_options *options, const struct handover *h,
                     char why[NODE_WHY_BYTES]);

#endif
