/* SPDX-License-Identifier: MIT */
/*
 * revision_xattrs.h - the two attributes that describe the last change of a file's content.
 *
 *     user.raftfs.changed    INDEX TIME NODE
 *     user.raftfs.revision   store_revision(), in decimal
 *
 * The time is the file's mtime. The node is "-" if it is no member any more, or the store does not
 * know it. Both can be read by name and are in no list, so that programs which copy
 * attributes skip them; they are read-only.
 */
#ifndef RAFTFS_FUSE_OPS_REVISION_XATTRS_H
#define RAFTFS_FUSE_OPS_REVISION_XATTRS_H

struct query_result;
struct request;

bool revision_xattrs_has_name(const char *attribute);

/* A query (request_ask()), and making r->result.value of its answer on the loop. */
int revision_xattrs_query(const struct request *r, struct query_result *result);
void revision_xattrs_format(struct request *r);

#endif
