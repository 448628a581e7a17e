/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a request, a handle and an inode. */
#ifndef RAFTFS_FUSE_WRITEBACK_STATE_H
#define RAFTFS_FUSE_WRITEBACK_STATE_H

#include <stdatomic.h>
#include <stdint.h>

struct request_writeback {
    bool is_watched_for_exit; /* dying_callers.h */
};

struct handle_writeback {
    bool has_unlocked_retained; /* failed_pages.h */
    int retained_files;         /* that its locks guard (mappers.h) */
};

/* failed_pages.h */
struct inode_writeback {
    struct retained_file *retained;
    _Atomic(uint64_t) least_size; /* that a change has left, since that module last asked */
};

/* Whether retained bytes would be lost with this handle. */
[[nodiscard]] static inline bool writeback_depends_on(const struct handle_writeback *handle)
{
    return handle->has_unlocked_retained || handle->retained_files > 0;
}

[[nodiscard]] static inline bool writeback_retains(const struct inode_writeback *inode)
{
    return inode->retained != nullptr;
}

/* A change has left this size. The applying thread. */
static inline void writeback_note_size(struct inode_writeback *inode, uint64_t size_bytes)
{
    uint64_t least = inode->least_size;
    while (size_bytes < least &&
           !atomic_compare_exchange_weak(&inode->least_size, &least, size_bytes))
        continue;
}

#endif
