/* SPDX-License-Identifier: MIT */
#include "base/shrink.h"

#include <stdlib.h>

uint32_t shrunk(uint32_t bytes)
{
#ifdef RAFTFS_HOOKS
    const char *text = getenv("RAFTFS_SHRINK");
    if (text && *text)
        return bytes / 8; /* 2 MiB still hold the largest entry */
#endif
    return bytes;
}
