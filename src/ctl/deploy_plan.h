/* SPDX-License-Identifier: MIT */
/*
 * deploy_plan.h - what the two halves of deploy.h share: deploy_plan.c compares the wanted entries
 * with the mount and makes a list of tasks, and deploy_apply.c turns those into transactions.
 */
#ifndef RAFTFS_CTL_DEPLOY_PLAN_H
#define RAFTFS_CTL_DEPLOY_PLAN_H

#include <sys/stat.h>

#include "ctl/deploy.h"
#include "ctl/txn_client.h"

/* A large file has a name that starts so, for a moment. A later plan removes what is left. */
#define DEPLOY_STAGING_PREFIX ".raftfs-staging."

#define DEPLOY_ACL         "system.posix_acl_access"
#define DEPLOY_DEFAULT_ACL "system.posix_acl_default"

/* A name in the mount, as the plan has seen it. Its strings are those of a listing. */
struct found {
    struct txn_result entry;
    const char *target;
    const struct deploy_xattr *xattrs;
    size_t xattr_count;
    bool denied;
};

/* A directory's tasks come before and after those of its names. */
enum task_kind {
    TASK_CREATE,
    TASK_REPLACE,    /* by a new inode */
    TASK_WRITE,      /* in place */
    TASK_ATTRIBUTES, /* a directory stays open to its owner */
    TASK_DELETE,
    TASK_OPEN_UP, /* lets a directory's owner change its names */
    TASK_SEAL,    /* gives a directory its final mode */
};

struct task {
    enum task_kind kind;
    const char *key;
    const struct deploy_entry *wanted; /* or NULL */
    const struct found *found;         /* or NULL */
    uint32_t mode;                     /* to give it */
    bool guards;                       /* it has the condition that the path is as it was found */
    size_t changes_end;                /* deploy.changes up to here are made with it */
    uint64_t tag;                      /* for that condition */
    struct task *next_link;            /* the next task that removes a hard link of the same file */
};

struct deploy_plan {
    struct array tasks;
    struct array changes;
    struct array owned; /* pointers that deploy_free() frees */
    struct txn_reply reply;
    const char *root; /* normalized; the key of its tasks */
    uint32_t uid;     /* the caller's */
};

/* Sets deploy.why to "KEY: why", and returns `error`. `key` may be NULL. */
int deploy_fail(struct deploy *d, int error, const char *key, const char *why);

/* Runs a transaction into plan.reply, and explains its failure. */
int deploy_run(struct deploy *d, const struct txn_script *script);

/* Opens the directory that contains `key` with O_PATH, following no link; or a negative errno. */
int deploy_open_parent(struct deploy *d, const char *key, const char **name);

/* Reads an entry's content in pieces. `fd` starts as -1, and is the caller's to close. */
struct content {
    const struct deploy_entry *entry;
    uint64_t done;
    int fd;
};

/* Reads exactly so many bytes. It fails if the source was replaced, or has another size. */
int deploy_read(struct deploy *d, struct content *content, char *out, size_t bytes);
void deploy_close(struct content *content);

/* NULL: there is none of that name. */
const struct deploy_xattr *deploy_find_xattr(const struct deploy_xattr *xattrs, size_t count,
                                             const char *name);

/* Whether one has its name and value. */
bool deploy_has_xattr(const struct deploy_xattr *xattrs, size_t count,
                      const struct deploy_xattr *xattr);

/* Whether all tasks fit one transaction. Reads no content. */
bool deploy_fits(struct deploy *d);

#endif
