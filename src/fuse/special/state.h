/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a handle. */
#ifndef RAFTFS_FUSE_SPECIAL_STATE_H
#define RAFTFS_FUSE_SPECIAL_STATE_H

/* Each is nullptr unless the handle is of that kind of file. */
struct handle_special {
    struct special_file *file;   /* special.h */
    struct event_reader *reader; /* event_file.h */
    struct txn_file *txn;        /* txn/file.h */
};

[[nodiscard]] static inline bool special_has_file(const struct handle_special *handle)
{
    return handle->file != nullptr;
}

[[nodiscard]] static inline bool special_has_events(const struct handle_special *handle)
{
    return handle->reader != nullptr;
}

[[nodiscard]] static inline struct txn_file *special_txn_of(const struct handle_special *handle)
{
    return handle->txn;
}

#endif
