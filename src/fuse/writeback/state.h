/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a request (request/request.h). */
#ifndef RAFTFS_FUSE_WRITEBACK_STATE_H
#define RAFTFS_FUSE_WRITEBACK_STATE_H

struct request_writeback {
    bool is_watched_for_exit; /* dying_callers.h */
};

#endif
