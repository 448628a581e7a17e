/* SPDX-License-Identifier: MIT */
/* names.h - rules of the store that tools check in advance. A change needs a new level. Pure. */
#ifndef RAFTFS_FORMATS_NAMES_H
#define RAFTFS_FORMATS_NAMES_H

#include <string.h>

/* Whether a mount's or a volume's root reserves the name for a special file. */
static inline bool name_is_reserved(const char *name, size_t bytes)
{
    static const char *const reserved[] = {".status", ".leader", ".raft"};
    for (size_t i = 0; i < sizeof(reserved) / sizeof(reserved[0]); i++)
        if (bytes == strlen(reserved[i]) && memcmp(name, reserved[i], bytes) == 0)
            return true;
    return false;
}

/* Whether a symbolic link's target is absolute, or has the component "..". */
static inline bool target_leads_outside(const char *target, size_t bytes)
{
    for (size_t at = 0; at + 2 <= bytes; at++)
        if ((at == 0 || target[at - 1] == '/') && memcmp(target + at, "..", 2) == 0 &&
            (at + 2 == bytes || target[at + 2] == '/'))
            return true;
    return bytes > 0 && target[0] == '/';
}

#endif
