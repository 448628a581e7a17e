/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a request and a handle. */
#ifndef RAFTFS_FUSE_CACHE_STATE_H
#define RAFTFS_FUSE_CACHE_STATE_H

#include <stdint.h>

/* Ends when this batch of names is invalidated, or at this time. */
struct name_wait {
    uint64_t batch;
    uint64_t until_us;
};

struct request_caching {
    bool rechecks;        /* its query tests the caller's permission (permission_recheck.h) */
    uint64_t rewalked_at; /* the index since which its user has walked to it again, if known */

    /* cached_volumes.h */
    uint64_t cached_at; /* the applied index before its query; 0: it is not in a cached volume */
    bool lacks_volume;
    bool is_misled;             /* this open may have come by an outdated name */
    struct name_wait name_wait; /* of a creation, a lock, or a LOOKUP's probe (rename_race.h) */

    struct {
        uint64_t old_parent; /* 0: it has not waited */
        uint64_t batch;
        uint64_t busy_us;
    } move; /* moved_directories.h */
};

/* The state at the time when a user opened another user's file (permission_revocation.h). */
struct admission {
    uint64_t at_us;       /* 0: opened by its owner, or read since */
    uint64_t revocations; /* that its checks have seen */
    uint64_t index;       /* the replica had applied at least this */
};

struct handle_cache {
    struct admission admission;
};

/* Whether revocation_check_read() may compare versions. */
[[nodiscard]] static inline bool cache_checks_next_read(const struct handle_cache *handle)
{
    return handle->admission.at_us != 0;
}

#endif
