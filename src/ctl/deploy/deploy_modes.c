/* SPDX-License-Identifier: MIT */
/*
 * The mode and ACL that an entry gets if it does not set its extended attributes.
 *
 * Under an ACL the mode's group bits are the mask, so chmod(2) would revoke what named entries
 * grant and leave `group::` as it is. Instead the entry's group bits go to `group::`, and the mask
 * keeps the bits that named entries use.
 */
#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>

#include "ctl/deploy/deploy_plan.h"

enum {
    HEADER_BYTES = sizeof(struct posix_acl_xattr_header),
    ENTRY_BYTES = sizeof(struct posix_acl_xattr_entry),
};

/* The union of the permissions of the entries that have one of these tags. */
static uint32_t granted(const struct deploy_xattr *acl, unsigned tags)
{
    struct posix_acl_xattr_entry entry;
    uint32_t bits = 0;
    for (size_t at = HEADER_BYTES; at + ENTRY_BYTES <= acl->bytes; at += ENTRY_BYTES) {
        memcpy(&entry, acl->value + at, ENTRY_BYTES);
        bits |= le16toh(entry.e_tag) & tags ? le16toh(entry.e_perm) : 0;
    }
    return bits;
}

bool deploy_acl_has_mask(const struct deploy_xattr *acl)
{
    return acl && acl->bytes > HEADER_BYTES + 3 * ENTRY_BYTES;
}

/* A copy of the ACL with the permission bits of `mode`, and that mask. */
static const struct deploy_xattr *with_mode(struct deploy *d, const struct deploy_xattr *acl,
                                            uint32_t mode, uint32_t mask)
{
    struct deploy_xattr *copy = deploy_keep(d, memory_alloc(sizeof(*copy) + acl->bytes));
    char *value = memcpy(copy + 1, acl->value, acl->bytes);
    struct posix_acl_xattr_entry entry;
    for (size_t at = HEADER_BYTES; at + ENTRY_BYTES <= acl->bytes; at += ENTRY_BYTES) {
        memcpy(&entry, value + at, ENTRY_BYTES);
        unsigned tag = le16toh(entry.e_tag);
        uint32_t bits = tag == ACL_USER_OBJ    ? mode >> 6
                        : tag == ACL_GROUP_OBJ ? mode >> 3
                        : tag == ACL_OTHER     ? mode
                        : tag == ACL_MASK      ? mask
                                               : le16toh(entry.e_perm);
        entry.e_perm = htole16(bits & 7);
        memcpy(value + at, &entry, ENTRY_BYTES);
    }
    *copy = (struct deploy_xattr){DEPLOY_ACL, value, acl->bytes};
    return copy;
}

uint32_t deploy_allowed_mode(const struct deploy *d, const struct place *place)
{
    const struct deploy_xattr *acl = place->default_acl;
    if (!acl)
        return ~d->plan->umask & 0777;
    return granted(acl, ACL_USER_OBJ) << 6 |
           granted(acl, deploy_acl_has_mask(acl) ? ACL_MASK : ACL_GROUP_OBJ) << 3 |
           granted(acl, ACL_OTHER);
}

/* As rsync without --perms. */
static uint32_t default_mode(const struct deploy *d, const struct task *task)
{
    uint32_t mode = task->wanted->mode, allowed = deploy_allowed_mode(d, task->place);
    return (mode & (S_IFMT | allowed)) | (S_ISDIR(mode) ? task->place->mode & S_ISGID : 0);
}

void deploy_choose_mode(struct deploy *d, struct task *task, bool keeps_mode)
{
    const struct found *found = task->found;
    uint32_t mode = task->mode = task->wanted->mode;
    bool new_inode = task->kind == TASK_CREATE || task->kind == TASK_REPLACE;
    if (found && (found->entry.mode & S_IFMT) != (mode & S_IFMT))
        found = NULL;
    task->acl = NULL;
    if (task->wanted->sets_xattrs || S_ISLNK(mode))
        return;
    if (keeps_mode) {
        task->mode = found ? found->entry.mode : default_mode(d, task);
        /* Another user's set-ID bits must not come to mean the caller. */
        if (found && new_inode && d->plan->uid != 0 && d->plan->uid != found->entry.uid)
            task->mode &= ~(uint32_t)(S_ISUID | S_ISGID);
        return;
    }
    bool inherits = !found;
    const struct deploy_xattr *acl =
        inherits ? task->place->default_acl
                 : deploy_find_xattr(found->xattrs, found->xattr_count, DEPLOY_ACL);
    if (!deploy_acl_has_mask(acl))
        return;
    uint32_t group = mode >> 3 & 7, mask = granted(acl, ACL_MASK);
    if (inherits && !S_ISDIR(mode) && !(mode & 0111))
        mask &= ~(uint32_t)ACL_EXECUTE;
    if (inherits || group != granted(acl, ACL_GROUP_OBJ))
        mask &= granted(acl, ACL_USER | ACL_GROUP);
    mask |= group;
    task->acl = with_mode(d, acl, mode, mask);
    task->mode = (mode & ~(uint32_t)S_IRWXG) | mask << 3;
}
