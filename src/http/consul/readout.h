/* SPDX-License-Identifier: MIT */
/*
 * readout.h - one transaction on .raft/txn, and the keys that it has read.
 *
 * All that Consul's API reads and writes goes through here. The daemon resolves each path with this
 * user's rights, follows no symbolic link, and gives whole values as of one log index.
 *
 * A readout reads any number of scopes. Each gives a *section* of the results.
 *
 * Thread: a connection's, which waits for the call on the mount (mount.h).
 */
#ifndef RAFTFS_HTTP_CONSUL_READOUT_H
#define RAFTFS_HTTP_CONSUL_READOUT_H

#include "access/txn_client.h"
#include "formats/consul_files.h"
#include "http/client_limits.h"
#include "http/consul/scope.h"

/* Decimal numbers. Without them, Flags is 0 and CreateIndex is the revision. */
#define XATTR_FLAGS   "user.consul.flags"
#define XATTR_CREATED "user.consul.created"
#define XATTR_LOCKS   "user.consul.locks" /* LockIndex */

#define XATTR_IMPLICIT    "user.consul.implicit" /* PUT has made this directory (prune.h) */
#define XATTR_DEFAULT_ACL "system.posix_acl_default"
#define XATTR_TTL         "user.raftfs.ttl"
#define XATTR_LEASE       "user.raftfs.lease"

enum readout_detail {
    READOUT_LEVEL, /* names, but none within subdirectories */
    READOUT_NAMES,
    READOUT_METADATA,
    READOUT_VALUES,
    READOUT_PARENT, /* the metadata of a key, and of its directory */
};

/* A file of any type. Its strings belong to the readout. */
struct item {
    const char *path;
    const char *key; /* or the path of what is no regular file */
    uint32_t mode;   /* 0: absent */
    bool denied;
    bool implicit;           /* it has XATTR_IMPLICIT */
    bool is_swap;            /* an editor's (swap.h), which no prefix includes */
    uint32_t inherited_mode; /* by its default ACL (privacy.h); 0 if it has none */
    uint32_t default_acl_bytes;
    const char *default_acl;
    uint32_t links;
    uint32_t uid;
    uint64_t revision;
    uint64_t tag;
    uint64_t flags;
    uint64_t created; /* 0: not recorded */
    uint64_t locks;
    int locks_digits; /* with leading zeros */
    uint64_t freed;
    const char *session; /* NULL: the key is free */
    bool is_held_apart;  /* by a session of another directory, which cannot be judged */
    const char *value;   /* NULL: not asked for, or too large */
    size_t bytes;
};

/*
 * A value that is too large to put again keeps its revision when its session ends. XATTR_FREED then
 * names that revision, or the key's reservation (formats/consul_files.h) does. The index is one
 * more: still less than any of a later log entry.
 */
static inline uint64_t readout_modify_index(const struct item *file)
{
    return file->revision + (file->revision && file->freed == file->revision);
}

/* Takes the value of XATTR_FREED or XATTR_SESSION. Either may be left from an older revision. */
void readout_note_freed(struct item *file, const char *value, size_t bytes);

/* The first item is the scope's own path, also if that is absent. The others are sorted. */
struct section {
    struct item *items;
    size_t count;
};

struct readout {
    struct txn_script script; /* the caller may add lines of its own */
    bool changes;             /* the caller sets it if they change something */
    bool of_renewal; /* the caller sets it for the small ones that a renewal needs (mount.h) */
    unsigned section_count;
    bool has_prefix;
    bool is_single[LIMIT_OPERATIONS]; /* that section has one item, and needs no separator */

    /* After readout_run(). */
    int error; /* the transaction's: 0 or -errno */
    struct txn_reply reply;
    struct section sections[LIMIT_OPERATIONS];
    struct array items;
    struct array keys;  /* of char *: those that differ from their paths */
    struct array found; /* for readout_take_found(): paths, each with a NUL */
};

struct readout *readout_new(bool stale);
void readout_free(struct readout *readout); /* takes NULL */

/* Returns the number of its section. */
unsigned readout_add(struct readout *readout, const struct scope *scope,
                     enum readout_detail detail);

/* The same for one file, in one line. The path is not the root. */
unsigned readout_add_single(struct readout *readout, const char *path, enum readout_detail detail);

/* Adds one file to the last section, or begins the first. The path is not the root. */
void readout_add_file(struct readout *readout, const char *path, enum readout_detail detail);

/* NULL if the section did not ask for it. */
const struct item *readout_find(const struct section *section, const char *path);

/* Returns status 0, or the refusal. *readout becomes NULL if the mount did not answer. */
struct reply readout_run(struct readout **readout);

/* Adds the paths in `found` to the only section, as regular files. Once, after readout_run(). */
void readout_take_found(struct readout *readout);

struct reply readout_refuse_large_change(void);

/* Takes the next key of the scope; *cursor starts at 0. NULL at the end. */
const struct item *readout_next_key(const struct section *section, const struct scope *scope,
                                    size_t *cursor);

/* Refuses a section that lacks anything that was asked for. Else status 0. */
struct reply readout_check(const struct section *section, const struct scope *scope,
                           enum readout_detail detail);

#endif
