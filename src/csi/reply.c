/* SPDX-License-Identifier: MIT */
#include "csi/reply.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

void reply_pack(struct reply *reply, const ProtobufCMessage *message)
{
    size_t bytes = protobuf_c_message_get_packed_size(message);
    protobuf_c_message_pack(message, array_extend(&reply->message, bytes));
}

bool reply_fail(struct reply *reply, enum grpc_status status, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(reply->why, sizeof(reply->why), format, args);
    va_end(args);
    for (char *c = reply->why; *c; c++) /* it quotes the request, and goes to the log */
        if ((unsigned char)*c < ' ')
            *c = '?';
    reply->status = status;
    return false;
}

bool reply_errno(struct reply *reply, int error, const char *action, const char *object,
                 const char *cause)
{
    enum grpc_status status = GRPC_UNAVAILABLE;
    switch (error) {
    case ETIMEDOUT:
        cause = "the cluster did not answer in time; see raftfsctl status";
        break;
    case EROFS:
        cause = "there is no quorum, or the mount is read-only; see raftfsctl status";
        break;
    case ENOTCONN:
    case ECONNABORTED:
        cause = "the raftfs daemon has exited; start it again";
        break;
    case ECANCELED:
        cause = "it was changed meanwhile; try again";
        status = GRPC_ABORTED;
        break;
    case EACCES:
    case EPERM:
        status = GRPC_PERMISSION_DENIED;
        break;
    case ENOSPC:
        status = GRPC_RESOURCE_EXHAUSTED;
        break;
    case EBUSY:
    case ELOOP:
    case ENOTDIR:
    case ENOTEMPTY:
    case EOPNOTSUPP:
    case EXDEV:
        status = GRPC_FAILED_PRECONDITION;
        break;
    default: /* not known to be final */
        break;
    }
    return reply_fail(reply, status, "cannot %s %.400s: %s", action, object,
                      cause ? cause : strerror(error));
}
