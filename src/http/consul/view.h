/* SPDX-License-Identifier: MIT */
/*
 * view.h - one transaction on .raft/txn, and the keys that it has read.
 *
 * All that Consul's API reads and writes goes through here. The daemon resolves each path with this
 * user's rights, follows no symbolic link, and gives whole values as of one log index.
 *
 * A view reads any number of scopes. Each gives a *section* of the results.
 *
 * Thread: a connection's, which waits for the call on the mount (mount.h).
 */
#ifndef RAFTFS_HTTP_CONSUL_VIEW_H
#define RAFTFS_HTTP_CONSUL_VIEW_H

#include "ctl/txn_client.h"
#include "http/client_limits.h"
#include "http/consul/scope.h"

/* Decimal numbers. Without them, Flags is 0 and CreateIndex is the revision. */
#define XATTR_FLAGS   "user.consul.flags"
#define XATTR_CREATED "user.consul.created"

enum view_detail {
    VIEW_NAMES,
    VIEW_METADATA,
    VIEW_VALUES,
    VIEW_OBSTACLES, /* metadata, and if a directory has the key's name, all that is in it */
};

/* A file of any type. Its strings belong to the view. */
struct item {
    const char *key; /* or the path of what is no regular file */
    uint32_t mode;   /* 0: absent */
    bool denied;
    uint64_t revision;
    uint64_t tag;
    uint64_t flags;
    uint64_t created;  /* 0: not recorded */
    const char *value; /* NULL: not asked for, or too large */
    size_t bytes;
};

/* The first item is the scope's own path, also if that is absent. The others are sorted. */
struct section {
    struct item *items;
    size_t count;
};

struct view {
    struct txn_script script; /* the caller may add lines of its own */
    bool changes;             /* the caller sets it if they change something */
    unsigned section_count;

    /* After view_run(). */
    int error; /* the transaction's: 0 or -errno */
    struct txn_reply reply;
    struct section sections[LIMIT_OPERATIONS];
    struct array items;
};

struct view *view_new(bool stale);
void view_free(struct view *view); /* takes NULL */

/* Returns the number of its section. */
unsigned view_add(struct view *view, const struct scope *scope, enum view_detail detail);

/* Returns status 0, or the refusal. *view becomes NULL if the mount did not answer. */
struct reply view_run(struct view **view);

/* Takes the next key of the scope; *cursor starts at 0. NULL at the end. */
const struct item *view_next_key(const struct section *section, const struct scope *scope,
                                 size_t *cursor);

/* Refuses a section that lacks anything that was asked for. Else status 0. */
struct reply view_check(const struct section *section, const struct scope *scope,
                        enum view_detail detail);

#endif
