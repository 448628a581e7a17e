/* SPDX-License-Identifier: MIT */
/*
 * server.h - gRPC's unary calls on a Unix socket: all that knows HTTP/2.
 *
 * One loop serves all connections, and never touches the mount. Each call runs on a thread of its
 * own, to its end, also if the caller has left: a system call on the mount cannot be cancelled. A
 * method has a limit of running calls to itself, so those that wait never keep out the others.
 *
 * A call that has run for TIMEOUT_CAP_S is *late*. If the node has no quorum, its caller gets
 * UNAVAILABLE then, so that a long -o timeout does not hide the cause.
 */
#ifndef RAFTFS_CSI_SERVER_H
#define RAFTFS_CSI_SERVER_H

#include "csi/reply.h"

struct method {
    const char *path; /* "/PACKAGE.SERVICE/METHOD"; NULL ends a table */
    const ProtobufCMessageDescriptor *request;
    void (*run)(const void *request, struct reply *reply);
    unsigned running; /* the loop's */
};

/* Serves until `stop` is readable. `services` ends with NULL. Calls may still run afterwards. */
void server_run(int listener, int stop, struct method *const *services);

#endif
