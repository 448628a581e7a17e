/* SPDX-License-Identifier: MIT */
/*
 * inodes.h - the kernel's inodes: their attributes, and the checks of permissions.
 *
 * An inode lives while a dentry, a RELEASE or a descriptor of a daemon refers to it. Then it is
 * forgotten. Attributes in an answer are dropped if the inode has changed since the question was
 * sent, which the mount's `attr_version` tells.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_INODES_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_INODES_H

#include "kernel/requests.h"

struct kernel_inode {
    struct list_link link;
    struct kernel_mount *mount;
    uint64_t nodeid, lookups;
    int references;
    struct rw_lock lock; /* i_rwsem */
    struct fuse_attr attr;
    uint64_t attr_version, valid_until_us;
    unsigned stale;        /* STATX_ bits */
    bool knows_acl;        /* that it has none */
    bool lacks_privileges; /* S_NOSEC, until it takes attributes */
    bool is_truncating;    /* it takes no attributes meanwhile */

    struct dentry *alias; /* a directory's only dentry, or NULL */
    bool is_removed;      /* a directory, through this mount */
    bool advises_plus;    /* a lookup in this directory has found a name since it was listed */
    char *target;         /* of a symbolic link, once it has been read */
};

/* As `asked_version`: the answer is taken whatever has happened meanwhile. */
#define KERNEL_INODE_ANY_VERSION UINT64_MAX

/* Takes no reference. NULL if there is none. */
struct kernel_inode *kernel_inode_find(struct kernel_mount *mount, uint64_t nodeid);

/* Finds or makes the inode of an answer, counts the lookup, and returns a reference. */
struct kernel_inode *kernel_inode_from_entry(struct kernel_mount *mount,
                                             const struct fuse_entry_out *entry,
                                             uint64_t asked_version);

struct kernel_inode *kernel_inode_get(struct kernel_inode *inode);
void kernel_inode_put(struct kernel_inode *inode);

static inline bool kernel_inode_is_directory(const struct kernel_inode *inode)
{
    return S_ISDIR(inode->attr.mode);
}

/* A request about it, with these arguments if there are any. */
struct kernel_request *kernel_inode_request(const struct kernel_inode *inode, uint32_t opcode,
                                            const void *arguments, size_t bytes);

/* ---- Attributes ---- */

/* When a timeout in an answer ends; 0 if it is 0. */
uint64_t kernel_timeout_us(uint64_t seconds, uint32_t nanoseconds);

void kernel_inode_take_attr(struct kernel_inode *inode, const struct fuse_attr_out *out,
                            uint64_t asked_version);

/* Marks these attributes as stale, and drops the answers that are on their way. */
void kernel_inode_note_change(struct kernel_inode *inode, unsigned stale);

/* The same after a write that has reached this offset. */
void kernel_inode_note_write(struct kernel_inode *inode, uint64_t end);

/* Sends GETATTR. `file` may be NULL. `attr` gets the answer, even if the inode does not take it. */
int kernel_inode_ask(struct task *t, struct kernel_inode *inode, const struct open_file *file,
                     struct fuse_attr *attr);

/* The same if one of the wanted STATX_ attributes is stale; otherwise `attr` gets the inode's. */
int kernel_inode_refresh(struct task *t, struct kernel_inode *inode, const struct open_file *file,
                         unsigned wanted, struct fuse_attr *attr);

/* ---- Permissions, as with default_permissions ---- */

/* `access` has R_OK, W_OK and X_OK, or none of them. 0 or a negative errno. */
int kernel_inode_permit(struct task *t, struct kernel_inode *inode, int access);

/* Root counts as every file's owner. */
bool kernel_inode_is_owned(const struct task *t, const struct kernel_inode *inode);

/* Asks for security.capability, as Linux does before a truncation or a change of owner. */
int kernel_inode_ask_capabilities(struct task *t, const struct kernel_inode *inode);

#endif
