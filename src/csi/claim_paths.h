/* SPDX-License-Identifier: MIT */
/* claim_paths.h - where the driver's own volumes are (claim.h). Pure; any thread. */
#ifndef RAFTFS_CSI_CLAIM_PATHS_H
#define RAFTFS_CSI_CLAIM_PATHS_H

#include <limits.h>
#include <string.h>

#include "formats/claim_files.h"

/* Whether the ID has a claim's form. */
static inline bool claim_is_id(const char *id)
{
    if (strncmp(id, CLAIMS "/", strlen(CLAIMS "/")) != 0)
        return false;
    const char *name = id + strlen(CLAIMS "/");
    return *name != '.' && !strchr(name, '/') && strlen(name) <= NAME_MAX;
}

#endif
