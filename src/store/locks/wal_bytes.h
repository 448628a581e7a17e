/* SPDX-License-Identifier: MIT */
/* wal_bytes.h - the bytes of a -shm file that SQLite locks (wal_claims.h). Pure. */
#ifndef RAFTFS_STORE_LOCKS_WAL_BYTES_H
#define RAFTFS_STORE_LOCKS_WAL_BYTES_H

#include <stdint.h>

enum { WAL_FIRST_BYTE = 120, WAL_LAST_BYTE = 127, WAL_USERS_BYTE = 128 };

static inline bool wal_bytes_overlap(uint64_t first, uint64_t last)
{
    return first <= WAL_LAST_BYTE && last >= WAL_FIRST_BYTE;
}

static inline bool wal_bytes_contain(uint64_t first, uint64_t last)
{
    return first >= WAL_FIRST_BYTE && last <= WAL_LAST_BYTE;
}

static inline bool wal_users_byte_is_in(uint64_t first, uint64_t last)
{
    return first <= WAL_USERS_BYTE && last >= WAL_USERS_BYTE;
}

#endif
