/* SPDX-License-Identifier: MIT */
/*
 * refused_link.h - tells a client's log why a symbolic link got EPERM (store/apply/confine.h).
 *
 * The caller sees only the errno, and programs such as npm need links with "..". These do nothing
 * but reply, unless the mount is a client's and the status is -EPERM. Thread: the loop.
 */
#ifndef RAFTFS_FUSE_OPS_REFUSED_LINK_H
#define RAFTFS_FUSE_OPS_REFUSED_LINK_H

#include "fuse/request/request.h"

/* After a new name was refused. r->data is its target, or empty if it is no symbolic link. */
void refused_link_reply_new(struct request *r, int status);

/* After LINK of r->ino. */
void refused_link_reply_linked(struct request *r, int status);

/* After RENAME of r->name in r->nodeid. */
void refused_link_reply_renamed(struct request *r, int status);

#endif
