/* SPDX-License-Identifier: MIT */
/*
 * reply.h - the outcome of a call: a message, or a gRPC status with a text for the operator.
 *
 * Throughout the driver, a function that takes a reply and returns false has put the reason there.
 * A reply belongs to its call's thread.
 */
#ifndef RAFTFS_CSI_REPLY_H
#define RAFTFS_CSI_REPLY_H

#include <protobuf-c/protobuf-c.h>

#include "base/array.h"

/* After ABORTED and UNAVAILABLE, the sidecars assume that the call may still take effect. */
enum grpc_status {
    GRPC_OK = 0,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
};

enum { REPLY_WHY_BYTES = 1024 };

/* All zero: success, with an empty message. */
struct reply {
    enum grpc_status status;
    char why[REPLY_WHY_BYTES];
    struct array message;
};

void reply_pack(struct reply *reply, const ProtobufCMessage *message);

/* Both return false. */
bool reply_fail(struct reply *reply, enum grpc_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* "cannot ACTION OBJECT: CAUSE", for an errno from the mount. `cause` may be NULL. */
bool reply_errno(struct reply *reply, int error, const char *action, const char *object,
                 const char *cause);

#endif
