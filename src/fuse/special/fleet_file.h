/* SPDX-License-Identifier: MIT */
/*
 * fleet_file.h - .raft/volumes and .raft/clients, through which root and the node's user manage
 * volumes and credentials on a member. A key can be written, but never read.
 *
 * Opened for reading only, each has its list as of that open, after a barrier. Each write is one
 * request (fleet_text.h), which becomes one command. After a refusal the same descriptor reads
 * "error: REASON". The volumes' totals have all buffered changes only with O_RSYNC, which recalls
 * every delegation (buffer/buffer.h).
 *
 * .raft/usage has the lines of .raft/volumes for any user, from this node's replica. It leaves out
 * the volumes that the opener could not find: df(1) tells it as much of the others.
 *
 * .raft/connections is only read. Its open asks the members (node/clients/survey.h), also
 * without a quorum.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_SPECIAL_FLEET_FILE_H
#define RAFTFS_FUSE_SPECIAL_FLEET_FILE_H

#include <fuse_lowlevel.h>

/* Both reply. */
void fleet_file_open(fuse_req_t req, uint64_t nodeid, const struct fuse_file_info *fi);
void fleet_file_write(fuse_req_t req, uint64_t nodeid, const char *data, size_t bytes,
                      const struct fuse_file_info *fi);

#endif
