/* SPDX-License-Identifier: MIT */
/*
 * refused_link.h - tells a client's log why a symbolic link got EPERM (store/apply/confine.h).
 *
 * The caller sees only the errno, and programs such as npm need links with "..". These do nothing
 * but reply, unless the mount is a client's and the status is -EPERM. They return FLOW_ENDED.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OPS_REFUSED_LINK_H
#define RAFTFS_FUSE_OPS_REFUSED_LINK_H

#include "fuse/request/request.h"

/* After a new name was refused. r->data is its target, or empty if it is no symbolic link. */
int refused_link_reply_new(struct request *r, int status);

/* After LINK of r->ino, or RENAME of r->name in r->nodeid. */
int refused_link_reply(struct request *r, int status);

#endif
