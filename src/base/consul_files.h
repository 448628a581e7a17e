/* SPDX-License-Identifier: MIT */
/*
 * consul_files.h - what other programs must know of the files that hold Consul's sessions
 * (http/consul/session.h). Pure; any thread.
 */
#ifndef RAFTFS_BASE_CONSUL_FILES_H
#define RAFTFS_BASE_CONSUL_FILES_H

#include <stdbool.h>
#include <string.h>

#define SESSIONS_NAME ".#sessions"

/* Whether the path is a sessions' directory, or in one. */
static inline bool consul_is_session_path(const char *path)
{
    for (size_t bytes; *path; path += bytes + (path[bytes] == '/')) {
        bytes = strcspn(path, "/");
        if (bytes == strlen(SESSIONS_NAME) && memcmp(path, SESSIONS_NAME, bytes) == 0)
            return true;
    }
    return false;
}

#endif
