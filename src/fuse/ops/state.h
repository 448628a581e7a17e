/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a handle. */
#ifndef RAFTFS_FUSE_OPS_STATE_H
#define RAFTFS_FUSE_OPS_STATE_H

struct handle_ops {
    bool has_new_file; /* it has created the file, and sent no write yet */
    bool copied;       /* from, by copy_file_range(2) */
    bool owes_pause;   /* at its close (request/pacing.h) */
};

[[nodiscard]] static inline bool ops_has_copied(const struct handle_ops *handle)
{
    return handle->copied;
}

static inline void ops_set_copied(struct handle_ops *handle, bool has_copied)
{
    handle->copied = has_copied;
}

#endif
