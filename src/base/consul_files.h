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

/*
 * In a full volume, a free key keeps its attribute user.consul.session for the next holder, with a
 * *reservation* in place of the ID: a decimal number of the same length.
 */
enum { CONSUL_RESERVATION_BYTES = 36 };

static inline bool consul_is_reservation(const char *value, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if (value[i] < '0' || value[i] > '9')
            return false;
    return bytes == CONSUL_RESERVATION_BYTES;
}

#endif
