/* SPDX-License-Identifier: MIT */
/*
 * consul_files.h - what other programs must know of the files that hold Consul's sessions
 * (http/consul/session.h) and keys (http/consul/prune.h). Pure; any thread.
 */
#ifndef RAFTFS_FORMATS_CONSUL_FILES_H
#define RAFTFS_FORMATS_CONSUL_FILES_H

#include <string.h>

#define SESSIONS_NAME ".#sessions"

/* The attributes of a key's file. http/consul/readout.h has the others. */
#define XATTR_CONSUL  "user.consul."
#define XATTR_SESSION "user.consul.session" /* the ID of the key's holder */
#define XATTR_FREED   "user.consul.freed"   /* see readout_modify_index() */

/* A value has a name with this prefix within the transaction that moves it to or from .#value. */
#define MOVING_PREFIX ".#moving-"

static inline bool consul_is_moving(const char *path)
{
    const char *name = strrchr(path, '/');
    return name && strncmp(name + 1, MOVING_PREFIX, strlen(MOVING_PREFIX)) == 0;
}

/* Whether this rename puts a value in the place of its directory, whose last key was deleted. */
static inline bool consul_replaces_directory(const char *from, const char *to)
{
    const char *name = strrchr(to, '/');
    return consul_is_moving(from) && name && strcmp(name, "/.#value") != 0;
}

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

/* Within a transaction, so many digits test the quota for all that freeing a key may add. */
enum { CONSUL_PROBE_BYTES = CONSUL_RESERVATION_BYTES + 128 };

static inline bool consul_has_only_digits(const char *value, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if (value[i] < '0' || value[i] > '9')
            return false;
    return true;
}

static inline bool consul_is_reservation(const char *value, size_t bytes)
{
    return bytes == CONSUL_RESERVATION_BYTES && consul_has_only_digits(value, bytes);
}

static inline bool consul_is_probe(const char *value, size_t bytes)
{
    return bytes == CONSUL_PROBE_BYTES && consul_has_only_digits(value, bytes);
}

#endif
