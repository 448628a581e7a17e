/* SPDX-License-Identifier: MIT */
/*
 * scope.h - the Consul keys that a request names, and the files that hold them.
 *
 * A Consul key is the path of a regular file. A *folder key* such as `a/` is the file a/.#folder,
 * so it has a value, flags and a revision like any other. A directory alone is no key: deleting
 * the last key in one leaves nothing visible, as in Consul. While `a` is a directory, the key `a`
 * is its *value file*, a/.#value. The sessions' directory (session.h) holds no keys.
 *
 * Any thread.
 */
#ifndef RAFTFS_HTTP_CONSUL_SCOPE_H
#define RAFTFS_HTTP_CONSUL_SCOPE_H

#include "formats/consul_files.h"
#include "http/reply.h"
#include "http/tokens.h"

#define VALUE_FILE ".#value"

enum { PATH_BYTES = KEY_BYTES + 128 }; /* a key, and a name of this program's beneath it */

enum scope_kind {
    SCOPE_KEY,
    SCOPE_PREFIX,  /* the keys that begin with a string */
    SCOPE_SUBTREE, /* a key and those beneath it: a prefix, narrowed to what a token covers */
};

struct scope {
    enum scope_kind kind;
    char key[KEY_BYTES];
    char path[KEY_BYTES]; /* its file; of SCOPE_PREFIX, the directory in which the prefix ends */
};

/* Checks a key or a prefix, and that the token allows it. Returns a refusal, or status 0. */
struct reply scope_init(struct scope *scope, const char *key, size_t bytes, bool is_prefix,
                        const struct grant *grant, bool writes);

/* Of SCOPE_PREFIX: how the names in its directory must begin. */
const char *scope_name_prefix(const struct scope *scope);

bool scope_contains(const struct scope *scope, const char *key);

/* The key that a file holds is this long a prefix of its path. */
size_t scope_key_bytes(const char *path);

/* The length of the path's directory, without a slash. */
size_t scope_parent_bytes(const char *path);

/* Once, before any request. The path ends in SESSIONS_NAME, and outlives the program's threads. */
void scope_set_sessions(const char *path);
const char *scope_sessions(void);

#endif
