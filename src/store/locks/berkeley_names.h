/* SPDX-License-Identifier: MIT */
/* berkeley_names.h - the names of Berkeley DB's shared memory (shm_names.h): __db.NNN. Pure. */
#ifndef RAFTFS_STORE_LOCKS_BERKELEY_NAMES_H
#define RAFTFS_STORE_LOCKS_BERKELEY_NAMES_H

#include <string.h>

static inline bool berkeley_names_contain(const char *text, size_t bytes)
{
    static constexpr char prefix[] = "__db.";
    constexpr size_t prefix_bytes = sizeof(prefix) - 1;
    constexpr size_t digits = 3;
    bool matches = bytes == prefix_bytes + digits && memcmp(text, prefix, prefix_bytes) == 0;
    for (size_t i = prefix_bytes; matches && i < bytes; i++)
        matches = text[i] >= '0' && text[i] <= '9';
    return matches;
}

static inline bool berkeley_names_contain_string(const char *name)
{
    return berkeley_names_contain(name, strlen(name));
}

#endif
