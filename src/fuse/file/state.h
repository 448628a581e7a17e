/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a request (request/request.h). */
#ifndef RAFTFS_FUSE_FILE_STATE_H
#define RAFTFS_FUSE_FILE_STATE_H

/*
 * A request's: whether its caller has the descriptor of a deferred change or a rewrite
 * (descriptor_search.h).
 */
enum request_holder {
    HOLDER_UNKNOWN,
    HOLDER_NO,
    HOLDER_YES,
    HOLDER_SIBLING, /* yes, but another thread of its process has opened it */
};

#endif
