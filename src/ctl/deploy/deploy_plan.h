/* SPDX-License-Identifier: MIT */
/*
 * deploy_plan.h - what the parts of deploy.h share.
 *
 *     deploy_pairs.c    compares the wanted entries with the mount
 *     deploy_plan.c     lists the *tasks* that remove the differences
 *     deploy_modes.c    the mode and ACL that each leaves
 *     deploy_links.c    which inodes may stay, and which names become hard links
 *     deploy_rights.c   whether the caller may do them
 *     deploy_order.c    their order, within the quotas that deploy_volumes.c finds
 *     deploy_apply.c    turns them into transactions
 *     deploy_calls.c    the system calls of an exact deployment
 */
#ifndef RAFTFS_CTL_DEPLOY_PLAN_H
#define RAFTFS_CTL_DEPLOY_PLAN_H

#include <sys/stat.h>

#include "access/txn_client.h"
#include "base/map.h"
#include "ctl/deploy/deploy.h"
#include "ctl/fleet/volume_list.h"

/* A staged file has a name that starts so, for a moment. A later plan removes what is left. */
#define DEPLOY_STAGING_PREFIX ".raftfs-staging."

#define DEPLOY_ACL         "system.posix_acl_access"
#define DEPLOY_DEFAULT_ACL "system.posix_acl_default"
#define DEPLOY_TTL         "user.raftfs.ttl"
#define DEPLOY_LEASE       "user.raftfs.lease"

#define DEPLOY_NS_PER_SECOND 1000000000

/* A name in the mount, as the plan has seen it. Its strings are those of a listing. */
struct found {
    struct txn_result entry;
    const char *target;
    const struct deploy_xattr *xattrs;
    size_t xattr_count;
    bool denied;

    /* From deploy_inspect(). */
    uint64_t ino;
    uint64_t rdev;
    uint64_t stored_bytes;
    int64_t mtime_ns;
};

struct volume {
    const char *key;
    int64_t free_bytes; /* negative beyond the quota */
    int64_t free_files;
    int64_t margin_bytes; /* free_bytes may be off by this much, either way */
    bool may_be_exceeded; /* it shows as full, so less than nothing may be free */
    bool is_new;          /* a task creates it */
    int64_t added_bytes;  /* by the tasks so far, while an order is tried */
    int64_t added_files;
    struct volume *next;
};

/* A directory, as it is while its names are changed. */
struct place {
    const char *key;
    struct place *parent;      /* NULL for the topmost that the plan knows */
    const struct found *found; /* NULL: a task creates it */
    uint32_t mode;
    uint32_t gid;
    const struct deploy_xattr *default_acl; /* or NULL */
    const struct deploy_xattr *expiry[2];   /* the TTL and lease that it hands down, or NULL */
    bool is_writable;                       /* false: unknown */
    bool has_source_group; /* it is set-group-ID as its source is, and for the same group */
    bool knows_volume;
    struct volume *volume; /* NULL: in none */
};

/* What a task needs. Bytes and files are as quotas count them. */
struct cost {
    int64_t bytes;         /* net, if the old inode goes */
    int64_t freed_bytes;   /* of the old inode */
    int64_t peak_bytes;    /* the most that the new one has on its way */
    int64_t files;         /* names that it leaves */
    uint64_t stored_bytes; /* that it takes on a disk, about; only if exact */
    bool is_staged;
    bool chmods;
    bool chowns;
};

enum role {
    ROLE_PREPARE, /* a directory's attributes, before a change of its names changes its tag */
    ROLE_ADD,
    ROLE_ADD_LINK,
    ROLE_SHRINK, /* a replacement that needs no more space */
    ROLE_REPLACE,
    ROLE_SHRINK_LINK, /* the same two for a link, and for what replaces a directory */
    ROLE_LINK,
    ROLE_CLEAR, /* empties such a directory */
    ROLE_DELETE,
    ROLE_YIELD, /* deletes the name that the next task of the walk, a call, creates */
    ROLE_CALL,  /* after what it links to, and after the deletions whose tags it would change */
    ROLE_SEAL,
    ROLES,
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

    /* Of an exact deployment. They have no `found`: an earlier task has cleared the name. */
    TASK_MKNOD,
    TASK_LINK,
    TASK_VOLUME,
    TASK_FINISH, /* sets the time, and the attributes that transactions have left out */
};

struct task {
    enum task_kind kind;
    const char *key;
    const struct deploy_entry *wanted; /* or NULL */
    const struct found *found;         /* or NULL */
    uint32_t mode;                     /* to give it */
    bool guards;                       /* it has the condition that the path is as it was found */
    const struct deploy_xattr *acl;    /* to give it, besides the entry's attributes; or NULL */
    struct place *place;               /* its directory; for the root, the nearest that exists */
    struct place *self;                /* if it is a directory that exists */
    const char *linked_key;            /* of TASK_LINK: a name that the file has by then */
    bool changes_hands;                /* for its change */
    bool defers_xattrs;                /* deploy_defers_xattr() */
    bool by_calls;                     /* of TASK_FINISH: a transaction cannot do it */
    struct deploy_change change;       /* without a key: none is shown */
    struct cost cost;
    enum role role;
    size_t position;        /* in the walk */
    bool keeps_inode;       /* the old file has other names still */
    bool deletes_first;     /* staged, and there is no space for both files */
    bool is_renamed_over;   /* ROLE_YIELD: it is done by the rename of the next task's file */
    size_t changes_end;     /* deploy.changes up to here are made with it */
    uint64_t tag;           /* for that condition */
    struct task *next_link; /* the next task that removes a hard link of the same file */
};

static inline bool deploy_is_call(const struct task *task)
{
    return task->kind == TASK_MKNOD || task->kind == TASK_LINK || task->kind == TASK_VOLUME ||
           task->by_calls;
}

struct deploy_plan {
    struct array tasks;
    struct array changes;
    struct array extras;
    struct array owned; /* pointers that deploy_free() frees */
    struct txn_reply reply;
    const char *root; /* normalized; the key of its tasks */
    uint32_t uid;     /* the caller's */
    uint32_t umask;
    size_t missing_parents; /* of the root */
    struct volume *volumes;
    struct volume_list listed; /* empty if it cannot be read */
    bool has_listed;
    int64_t free_disk_bytes; /* only if exact */
    struct map first_links;  /* deploy_links.c */
    struct map kept_inodes;
    struct map met_links; /* the found inodes that have several names */
};

/* Whether the last name of the path starts with DEPLOY_STAGING_PREFIX. */
bool deploy_is_staging(const char *path);

/* Has deploy_free() free the block, and returns it. */
void *deploy_keep(struct deploy *d, void *block);

void deploy_note(struct deploy *d, const char *note); /* appends it, unless it is there */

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
    struct timespec changed;   /* the source's ctime when it was opened */
    struct XXH3_state_s *hash; /* of what was read */
};

/*
 * Reads exactly so many bytes. It fails if the source was replaced or has another size, and with
 * the last piece at the latest if it was overwritten since the first.
 */
int deploy_read(struct deploy *d, struct content *content, char *out, size_t bytes);

/* The next range from content.done on that may hold data. If there is none, both are the size. */
int deploy_seek(struct deploy *d, const struct content *content, uint64_t range[2]);
void deploy_close(struct content *content);

/* NULL: there is none of that name. */
const struct deploy_xattr *deploy_find_xattr(const struct deploy_xattr *xattrs, size_t count,
                                             const char *name);

/* Whether one has its name and value. */
bool deploy_has_xattr(const struct deploy_xattr *xattrs, size_t count,
                      const struct deploy_xattr *xattr);

/* Whether it is set and removed at all. */
bool deploy_covers_xattr(const struct deploy *d, const char *name);

/* Whether it is left to TASK_FINISH by a task with `defers_xattrs`, which has too many. */
bool deploy_defers_xattr(const char *name);

/* ---- deploy_links.c ---- */

/* The name of a wanted file that was planned first. Its other names follow it. */
struct first_link {
    struct map_link link; /* in plan.first_links, by source_inode */
    const char *key;
    struct place *place;
    uint64_t kept_ino; /* 0: it gets a new inode, or has no other names yet */
};

const struct first_link *deploy_find_first_link(const struct deploy *d,
                                                const struct deploy_entry *wanted);

/* Whether the inode has no names that the wanted file must not have. */
bool deploy_may_keep_inode(struct deploy *d, const struct deploy_entry *wanted,
                           const struct found *found);

/* Whether the name still leads to an inode that stays, and so may have gained hard links. */
bool deploy_is_kept_inode(struct deploy *d, const char *key, const struct found *found);

/* `kept` is what stays at that key as it is, or NULL. */
void deploy_add_first_link(struct deploy *d, const struct deploy_entry *wanted, const char *key,
                           struct place *place, const struct found *kept);

/* Fails with -EXDEV if the two names are in different volumes. */
int deploy_check_link(struct deploy *d, const struct first_link *first, struct place *place,
                      const char *key);

/* ---- deploy_calls.c. None follows a symbolic link. They return 0 or a negative errno. ---- */

/* Adds what no listing shows, to names of one directory. */
int deploy_inspect(struct deploy *d, struct found *found, size_t count);

/* Does a task of an exact deployment, at `key`. A special file is made without permissions. */
int deploy_call(struct deploy *d, const struct task *task, const char *key);

/* For utimensat(2). */
void deploy_times(const struct deploy_entry *wanted, struct timespec times[2]);

/* ---- deploy_volumes.c ---- */

/* The directory, which is empty by then, counts as that volume from now on. */
void deploy_expect_volume(struct deploy *d, struct place *place, const struct deploy_entry *wanted);

/* Does TASK_VOLUME for the directory `name` in `dir`. 0 or a negative errno. */
int deploy_create_volume(struct deploy *d, const struct task *task, int dir, const char *name);

/* ---- The others ---- */

/* Whether all tasks fit one transaction. Reads no content. */
bool deploy_fits(struct deploy *d);

/* Fills in task.cost. Reads no content. */
void deploy_measure(struct deploy *d, struct task *task);

/* Once they are ordered: -ENAMETOOLONG if a transaction could not name a task's staged file. */
int deploy_check_staging(struct deploy *d);

/* Sets task.mode and task.acl from its kind, entry and place, and what was found. */
void deploy_choose_mode(struct deploy *d, struct task *task, bool keeps_mode);

/* The group's and others' permission bits that give no named entry of its ACL more than it has. */
uint32_t deploy_acl_limit(const struct deploy_entry *entry);

/* Whether the found directory lets its group or others list or enter it, and a copy would not. */
bool deploy_admits_more(const struct deploy *d, const struct task *task);

/* A copy that sets its owner and ACLs, and the other attributes that its path has or inherits. */
const struct deploy_entry *deploy_with_owner(struct deploy *d, const struct deploy_entry *entry,
                                             const struct found *found, const struct place *place);

/* The permission bits that its default ACL, or else the umask, leaves to a new inode. */
uint32_t deploy_allowed_mode(const struct deploy *d, const struct place *place);

/* Whether it says more than a mode can. `acl` may be NULL. */
bool deploy_acl_has_mask(const struct deploy_xattr *acl);

bool deploy_may_chmod(const struct deploy *d, const struct found *found);
bool deploy_is_member(uint32_t gid); /* the caller, of that group */

/* These return 0 or a negative errno. The last three need measured tasks. */
int deploy_find_volume(struct deploy *d, struct place *place); /* fills in place.volume */
int deploy_find_disk_space(struct deploy *d);
int deploy_check_rights(struct deploy *d);
int deploy_order(struct deploy *d);        /* also sets deploy.atomic */
int deploy_choose_order(struct deploy *d); /* reorders the tasks for deploy.atomic */

#endif
