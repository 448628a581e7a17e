/* SPDX-License-Identifier: MIT */
/*
 * changed.h - user.raftfs.changed, an attribute of each file: "INDEX TIME NODE" of the last change
 * of its content.
 *
 * The time is the file's mtime. The node is "-" if it is no member any more, or the change was made
 * before feature level 1. It can be read by name and is in no list, so that who copies attributes
 * passes it by; nobody can set it.
 */
#ifndef RAFTFS_FUSE_CHANGED_H
#define RAFTFS_FUSE_CHANGED_H

#include <stdbool.h>

struct request;

bool changed_is_name(const char *attribute);

/* A query (request_ask()), and making r->out of its answer on the loop. */
int changed_query(struct request *r);
void changed_format(struct request *r);

#endif
