/* SPDX-License-Identifier: MIT */
/*
 * data_request.h - the state of READ and WRITE. COPY_FILE_RANGE is first the one, then the other.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_OPS_DATA_REQUEST_H
#define RAFTFS_FUSE_OPS_DATA_REQUEST_H

#include "fuse/file/handle.h"
#include "fuse/pages/coherence.h"
#include "fuse/request/request.h"
#include "fuse/rewrite/deferred.h"
#include "fuse/rewrite/waiting_readers.h"

struct read_state {
    struct reader reader;
    uint64_t view_version; /* the only one that may be returned; 0: any (file/pins.h) */
    uint64_t removals;     /* of retained bytes, before its query */
    bool needs_whole;      /* value, of which it returns a part only */
    struct handle *target; /* of a copy */
    uint64_t target_offset;
};

struct write_state {
    struct extent_io *io;
    struct extent part; /* of a writeback: its last command's; the rest begins at its end */
    uint16_t flags;     /* of its command */
    bool looked;        /* it has passed a barrier */
    bool is_repeated;   /* it has been applied, but on another value (rewrite_write.c) */
    bool has_asked;     /* for the file's attributes, because it is blind (rewrite_write.c) */
    int refusal;        /* what follows from those */
    uint32_t tree_replacements; /* the mount's, when it asked */
    struct deferred_write sent;
};

struct data_request {
    struct request request;
    struct read_state read;
    struct write_state write;
};

static inline struct request *data_request_new(fuse_req_t req, uint64_t nodeid,
                                               const struct fuse_file_info *fi, off_t offset,
                                               size_t bytes)
{
    struct request *r = &request_new_with(struct data_request, req, nodeid)->request;
    r->handle = handle_of(req, fi);
    r->offset = (uint64_t)offset;
    r->bytes = bytes;
    return r;
}

/* These two are for FALLOCATE too. */
static inline struct process data_request_process(const struct request *r)
{
    return (struct process){.thread = r->caller, .files = r->fi.lock_owner};
}

static inline struct extent data_request_extent(const struct request *r)
{
    return (struct extent){r->offset, r->offset + r->bytes};
}

/* A copy has read r->data, and writes it through r->handle (ops_write.c). */
void data_request_write_copy(struct request *r);

#endif
