/* SPDX-License-Identifier: MIT */
/*
 * The mode and ACL that an entry gets if it does not set its extended attributes.
 *
 * A copy has neither its source's ACL nor, often, its group, so users fall into other classes of
 * the mode. Each class keeps only what all of them had in the source.
 *
 * Under the destination's ACL the mode's group bits are the mask, so chmod(2) would revoke what
 * named entries grant and leave `group::` as it is. Instead the entry's group bits go to `group::`,
 * and the mask keeps the bits that named entries use.
 */
#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <unistd.h>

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

/* The intersection of the same, within the mask. All bits if there is no such entry. */
static uint32_t granted_to_all(const struct deploy_xattr *acl, unsigned tags)
{
    struct posix_acl_xattr_entry entry;
    uint32_t bits = 7, mask = granted(acl, ACL_MASK);
    for (size_t at = HEADER_BYTES; at + ENTRY_BYTES <= acl->bytes; at += ENTRY_BYTES) {
        memcpy(&entry, acl->value + at, ENTRY_BYTES);
        bits &= le16toh(entry.e_tag) & tags ? le16toh(entry.e_perm) & mask : 7;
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

/* ---- What a copy may give ---- */

struct owner {
    uint32_t uid;
    uint32_t gid;
};

/* NULL if its mode says it all. */
static const struct deploy_xattr *extended_acl(const struct deploy_xattr *xattrs, size_t count)
{
    const struct deploy_xattr *acl = deploy_find_xattr(xattrs, count, DEPLOY_ACL);
    return deploy_acl_has_mask(acl) ? acl : nullptr;
}

/* What the owning group may do. */
static uint32_t group_bits(uint32_t mode, const struct deploy_xattr *xattrs, size_t count)
{
    const struct deploy_xattr *acl = extended_acl(xattrs, count);
    return acl ? granted_to_all(acl, ACL_GROUP_OBJ) : mode >> 3 & 7;
}

/* A named group takes nothing from members of the owning group, who get the better of the two. */
uint32_t deploy_acl_limit(const struct deploy_entry *entry)
{
    const struct deploy_xattr *acl = extended_acl(entry->xattrs, entry->xattr_count);
    return acl ? granted_to_all(acl, ACL_USER) << 3 | granted_to_all(acl, ACL_USER | ACL_GROUP)
               : S_IRWXG | S_IRWXO;
}

/* As carried_over() in deploy_apply.c leaves it. `old` is what is there, if of the same type. */
static struct owner owner_of_copy(const struct deploy *d, const struct place *place,
                                  const struct found *old, bool new_inode)
{
    if (old && (!new_inode || d->plan->uid == 0))
        return (struct owner){old->entry.uid, old->entry.gid};
    if (old && deploy_is_member(old->entry.gid))
        return (struct owner){d->plan->uid, old->entry.gid};
    return (struct owner){d->plan->uid, place->mode & S_ISGID ? place->gid : getegid()};
}

/*
 * The group bits and set-group-ID bit that the destination itself grants to the copy's group: all
 * if a set-group-ID directory hands it down, else those that the old file has. The caller's own
 * user and group were not chosen, but are what an earlier sync has left.
 */
static uint32_t chosen_bits(const struct deploy *d, const struct place *place,
                            const struct found *old, struct owner owner)
{
    if ((place->mode & S_ISGID) && !place->has_source_group && place->gid == owner.gid)
        return S_ISGID | S_IRWXG;
    if (!old || old->entry.gid != owner.gid)
        return 0;
    uint32_t inherits = S_ISDIR(old->entry.mode) ? old->entry.mode & S_ISGID : 0;
    if (!inherits && owner.uid == d->plan->uid && owner.gid == getegid())
        return 0;
    return inherits | group_bits(old->entry.mode, old->xattrs, old->xattr_count) << 3;
}

static uint32_t mode_of_copy(const struct deploy_entry *source, struct owner owner, uint32_t chosen)
{
    uint32_t mode = source->mode, limit = deploy_acl_limit(source);
    uint32_t group = group_bits(mode, source->xattrs, source->xattr_count) & limit >> 3;
    uint32_t other = mode & limit & S_IRWXO;
    if (owner.uid != source->uid)
        mode &= ~(uint32_t)S_ISUID;
    if (owner.gid != source->gid) {
        other &= group;
        group &= other | chosen >> 3;
        if (!S_ISDIR(mode) || !(chosen & S_ISGID))
            mode &= ~(uint32_t)S_ISGID;
    }
    return (mode & ~(uint32_t)(S_IRWXG | S_IRWXO)) | group << 3 | other;
}

bool deploy_admits_more(const struct deploy *d, const struct task *task)
{
    const struct found *old = task->found;
    const struct owner owner = {old->entry.uid, old->entry.gid};
    const uint32_t has = group_bits(old->entry.mode, old->xattrs, old->xattr_count) << 3 |
                         (old->entry.mode & S_IRWXO);
    return has & (S_IRGRP | S_IXGRP | S_IROTH | S_IXOTH) &
           ~mode_of_copy(task->wanted, owner, chosen_bits(d, task->place, old, owner));
}

/*
 * Root reads anything, and the caller has read the source. Any other owner is a new reader of a
 * private file. Apart from that, an old file that keeps its owner and its readers changes no hands.
 */
static bool changes_hands(const struct deploy *d, const struct deploy_entry *source,
                          const struct found *old, struct owner owner, uint32_t mode)
{
    if (!(mode & S_IROTH) && owner.uid != source->uid && owner.uid != 0 &&
        owner.uid != d->plan->uid)
        return true;
    uint32_t watched = S_IRGRP | S_IROTH | (S_ISDIR(mode) ? 0 : S_ISUID | S_ISGID);
    uint32_t lost = source->mode & ~mode & watched;
    if (old && old->entry.uid == owner.uid && old->entry.gid == owner.gid)
        return lost & old->entry.mode;
    return lost || (!(mode & S_IROTH) &&
                    ((source->uid != 0 && source->uid != owner.uid) ||
                     (source->gid != 0 && source->gid != owner.gid && (mode & S_IRGRP)) ||
                     extended_acl(source->xattrs, source->xattr_count)));
}

const struct deploy_entry *deploy_with_owner(struct deploy *d, const struct deploy_entry *entry,
                                             const struct found *found, const struct place *place)
{
    struct array xattrs = {};
    for (size_t i = 0; i < entry->xattr_count; i++)
        array_append(&xattrs, &entry->xattrs[i], sizeof(*entry->xattrs));
    bool exists = found && (found->entry.mode & S_IFMT) == (entry->mode & S_IFMT);
    for (size_t i = 0; exists && i < found->xattr_count; i++)
        if (strcmp(found->xattrs[i].name, DEPLOY_ACL) != 0 &&
            strcmp(found->xattrs[i].name, DEPLOY_DEFAULT_ACL) != 0)
            array_append(&xattrs, &found->xattrs[i], sizeof(*found->xattrs));
    for (size_t i = 0; !exists && i < sizeof(place->expiry) / sizeof(void *); i++)
        if (place->expiry[i] && !S_ISLNK(entry->mode))
            array_append(&xattrs, place->expiry[i], sizeof(*place->expiry[i]));
    struct deploy_entry *copy = deploy_keep(d, memory_alloc(sizeof(*copy)));
    *copy = *entry;
    copy->sets_owner = copy->sets_xattrs = true;
    copy->xattrs = deploy_keep(d, xattrs.data);
    copy->xattr_count = xattrs.bytes / sizeof(*copy->xattrs);
    return copy;
}

void deploy_choose_mode(struct deploy *d, struct task *task, bool keeps_mode)
{
    const struct found *found = task->found;
    uint32_t mode = task->mode = task->wanted->mode;
    bool new_inode =
        task->kind == TASK_CREATE || task->kind == TASK_REPLACE || task->cost.is_staged;
    if (found && (found->entry.mode & S_IFMT) != (mode & S_IFMT))
        found = NULL;
    task->acl = NULL;
    task->changes_hands = false;
    if (task->wanted->sets_xattrs || S_ISLNK(mode))
        return;
    if (keeps_mode) {
        task->mode = found ? found->entry.mode : default_mode(d, task);
        /* Another user's set-ID bits must not come to mean the caller. */
        if (found && new_inode && d->plan->uid != 0 && d->plan->uid != found->entry.uid)
            task->mode &= ~(uint32_t)(S_ISUID | S_ISGID);
        return;
    }
    const struct owner owner = owner_of_copy(d, task->place, found, new_inode);
    const struct deploy_xattr *own = extended_acl(task->wanted->xattrs, task->wanted->xattr_count);
    if (found && own && owner.gid == task->wanted->gid &&
        deploy_has_xattr(found->xattrs, found->xattr_count, own)) { /* as after --owners */
        task->acl = own;
        task->mode &= owner.uid == task->wanted->uid ? ~0u : ~(uint32_t)S_ISUID;
        task->changes_hands = changes_hands(d, task->wanted, found, owner, task->mode);
        return;
    }
    mode = task->mode =
        mode_of_copy(task->wanted, owner, chosen_bits(d, task->place, found, owner));
    task->changes_hands = changes_hands(d, task->wanted, found, owner, mode);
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
