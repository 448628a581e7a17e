/* SPDX-License-Identifier: MIT */
/*
 * recent_parts.h - the files of a client's replica that have lately got parts.
 *
 * A replica is the same for all releases (LEVEL_FEED), so its rows lack store_attr.has_parts
 * (apply/late_truncation.h). An open needs only a hint, and only for files that are being written.
 * If the hint is missing, the member still refuses what would destroy a part.
 *
 * Thread: the one that applies writes, and any may read.
 */
#ifndef RAFTFS_STORE_REPLICA_RECENT_PARTS_H
#define RAFTFS_STORE_REPLICA_RECENT_PARTS_H

#include <stdatomic.h>
#include <stdint.h>

enum { RECENT_PARTS_SLOTS = 4093 }; /* a prime, since both halves of an inode number count */

struct recent_parts {
    _Atomic(uint64_t) inos[RECENT_PARTS_SLOTS];
};

static inline bool recent_parts_has(const struct recent_parts *recent, uint64_t ino)
{
    return recent->inos[ino % RECENT_PARTS_SLOTS] == ino;
}

static inline void recent_parts_note(struct recent_parts *recent, uint64_t ino, bool has_parts)
{
    if (has_parts || recent_parts_has(recent, ino))
        recent->inos[ino % RECENT_PARTS_SLOTS] = has_parts ? ino : 0;
}

#endif
