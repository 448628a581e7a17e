/* SPDX-License-Identifier: MIT */
/*
 * SETXATTR and REMOVEXATTR, and the attributes that affect other rules: default ACLs are inherited,
 * ACLs follow the mode, and a change of content clears file capabilities.
 *
 * The kernel has checked access to the namespaces `trusted` and `security`, which depends only on
 * the caller's capabilities. A client's kernel is not trusted with them (confine.h).
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "formats/consul_files.h"
#include "formats/level.h"
#include "store/apply/acl.h"
#include "store/apply/apply.h"
#include "store/apply/change_set.h"
#include "store/apply/confine.h"
#include "store/apply/expiry.h"
#include "store/apply/expiry_authority.h"
#include "store/apply/permit.h"
#include "store/capture/capture.h"
#include "store/tables/xattrs.h"

#define CAPABILITY "security.capability"

static struct name name_of(const struct command *c)
{
    return (struct name){.text = c->attribute, .bytes = (uint8_t)c->attribute_bytes};
}

static bool is_in(struct name name, const char *space)
{
    size_t bytes = strlen(space);
    return name.bytes > bytes && memcmp(name.text, space, bytes) == 0;
}

static bool is_acl(struct name name)
{
    return xattrs_is_named(name, ACL_ACCESS) || xattrs_is_named(name, ACL_DEFAULT);
}

/* ---- Access control lists ---- */

static bool get_acl(struct txn *t, const struct inode *inode, const char *which, struct acl *acl)
{
    uint8_t value[ACL_BYTES];
    ssize_t bytes = -ENODATA;
    if (inode->attr.has_xattrs)
        bytes = xattrs_get(t->sql, inode->attr.ino, xattrs_name(which), value, sizeof(value));
    return bytes > 0 && acl_decode(acl, value, (size_t)bytes);
}

static void put_acl(struct txn *t, struct inode *inode, const char *which, const struct acl *acl)
{
    uint8_t value[ACL_BYTES];
    xattrs_put(t, inode, xattrs_name(which), value, acl_encode(acl, value));
}

/* -EDQUOT, and nothing is put, if that would exceed the quota of the inode's volume. */
static int put_new_acl(struct txn *t, struct inode *inode, const char *which, const struct acl *acl)
{
    uint8_t value[ACL_BYTES];
    int error = xattrs_admit(t, inode, xattrs_name(which), acl_encode(acl, value));
    if (error == 0)
        put_acl(t, inode, which, acl);
    return error;
}

uint64_t apply_inherited_bytes(struct txn *t, const struct inode *dir, uint32_t mode)
{
    struct acl acl;
    uint8_t value[ACL_BYTES];
    if (S_ISLNK(mode) || !get_acl(t, dir, ACL_DEFAULT, &acl))
        return 0;
    uint64_t value_bytes = acl_encode(&acl, value);
    uint64_t bytes = S_ISDIR(mode) ? strlen(ACL_DEFAULT) + value_bytes : 0;
    return acl_inherit(&acl, &mode) ? bytes : bytes + strlen(ACL_ACCESS) + value_bytes;
}

void apply_inherit(struct txn *t, const struct inode *dir, struct inode *inode, uint32_t umask)
{
    struct acl acl;
    if (S_ISLNK(inode->attr.mode))
        return;
    if (!get_acl(t, dir, ACL_DEFAULT, &acl)) {
        inode->attr.mode &= ~umask;
        return;
    }
    if (S_ISDIR(inode->attr.mode))
        put_acl(t, inode, ACL_DEFAULT, &acl);
    if (!acl_inherit(&acl, &inode->attr.mode))
        put_acl(t, inode, ACL_ACCESS, &acl);
}

void apply_follow_mode(struct txn *t, struct inode *inode)
{
    struct acl acl;
    if (!get_acl(t, inode, ACL_ACCESS, &acl))
        return;
    acl_from_mode(&acl, inode->attr.mode);
    put_acl(t, inode, ACL_ACCESS, &acl);
}

/* An ACL that is equivalent to the mode is not stored. */
static int set_access(struct txn *t, const struct command *c, struct inode *inode,
                      const struct acl *acl)
{
    if (!permit_keeps_sgid(&c->caller, &inode->attr))
        inode->attr.mode &= ~(uint32_t)S_ISGID;
    if (!acl_to_mode(acl, &inode->attr.mode))
        return put_new_acl(t, inode, ACL_ACCESS, acl);
    xattrs_remove(t, inode, xattrs_name(ACL_ACCESS));
    return 0;
}

static int set_acl(struct txn *t, const struct command *c, struct inode *inode)
{
    struct acl acl = {0};
    if (!permit_is_owner(&c->caller, &inode->attr))
        return -EPERM;
    if (!acl_decode(&acl, c->data, c->data_bytes))
        return -EINVAL;
    if (acl.count == 0) {
        xattrs_remove(t, inode, name_of(c));
        return 0;
    }
    if (xattrs_is_named(name_of(c), ACL_ACCESS))
        return set_access(t, c, inode, &acl);
    return S_ISDIR(inode->attr.mode) ? put_new_acl(t, inode, ACL_DEFAULT, &acl) : -EACCES;
}

/* ---- Attributes ---- */

static int check_space(struct txn *t, const struct command *c, const struct inode *inode)
{
    struct name name = name_of(c);
    uint32_t type = inode->attr.mode & S_IFMT;
    if (is_acl(name))
        return type == S_IFLNK ? -EOPNOTSUPP : 0;
    if (is_in(name, "trusted.") || is_in(name, "security."))
        return t->client.volume ? -EPERM : 0;
    if (!is_in(name, "user."))
        return -EOPNOTSUPP;
    bool sticky = type == S_IFDIR && (inode->attr.mode & S_ISVTX);
    if ((type != S_IFREG && type != S_IFDIR) ||
        (sticky && !permit_is_owner(&c->caller, &inode->attr)))
        return -EPERM;
    return permit_by_acl(t->sql, &c->caller, &inode->attr, PERMIT_WRITE);
}

static int set(struct txn *t, const struct command *c, struct inode *inode)
{
    struct name name = name_of(c);
    if (c->data_bytes > XATTRS_VALUE_BYTES)
        return -E2BIG;
    struct xattrs_total total = xattrs_total(t, inode);
    ssize_t old_bytes = xattrs_get(t->sql, inode->attr.ino, name, NULL, 0);
    if (old_bytes >= 0 && (c->mode & XATTR_CREATE))
        return -EEXIST;
    if (old_bytes < 0 && (c->mode & XATTR_REPLACE))
        return -ENODATA;
    if (old_bytes >= 0)
        xattrs_total_add(&total, name, (size_t)old_bytes, -1);
    xattrs_total_add(&total, name, c->data_bytes, 1);
    if (total.name_bytes > XATTRS_NAMES_BYTES || total.bytes > XATTRS_BYTES)
        return -ENOSPC;
    bool expires = is_in(name, EXPIRY_SPACE);
    int error = expires ? expiry_check(t, c, inode) : 0;
    if (error == 0)
        error = xattrs_admit(t, inode, name, c->data_bytes);
    if (error == 0 && expires)
        error = expiry_authority_record(t, inode, name, &c->caller);
    if (error)
        return error;
    xattrs_put(t, inode, name, c->data, c->data_bytes);
    return 0;
}

static int remove_one(struct txn *t, const struct command *c, struct inode *inode)
{
    struct name name = name_of(c);
    if (is_acl(name) && !permit_is_owner(&c->caller, &inode->attr))
        return -EPERM;
    if (!inode->attr.has_xattrs || xattrs_get(t->sql, inode->attr.ino, name, NULL, 0) < 0)
        return is_acl(name) ? 0 : -ENODATA;
    xattrs_remove(t, inode, name);
    if (is_in(name, EXPIRY_SPACE))
        expiry_authority_forget(t, inode, name);
    return 0;
}

/*
 * raftfs-http frees a key in steps, and sees to its index itself (http/consul/readout.h). The
 * holder gives way to a reservation, or to a probe of the quota, which is then removed.
 */
static bool frees_key(struct txn *t, const struct command *c, uint64_t ino)
{
    char old[CONSUL_PROBE_BYTES];
    if (!xattrs_is_named(name_of(c), XATTR_SESSION))
        return xattrs_is_named(name_of(c), XATTR_FREED);
    if (c->op == COMMAND_SETXATTR)
        return consul_is_reservation(c->data, c->data_bytes) ||
               consul_is_probe(c->data, c->data_bytes);
    return xattrs_get(t->sql, ino, name_of(c), old, sizeof(old)) == sizeof(old) &&
           consul_is_probe(old, sizeof(old));
}

/*
 * Consul's attributes are part of a key's value, so blocking queries and compare-and-set need a new
 * revision. A rewrite or an earlier step has given one already.
 */
static bool changes_key(struct txn *t, const struct command *c, const struct store_attr *attr)
{
    return t->level >= LEVEL_CONSUL_REVISIONS && is_in(name_of(c), XATTR_CONSUL) &&
           S_ISREG(attr->mode) && !attr->rewriting &&
           !(t->dropped && (attr->version == t->index || frees_key(t, c, attr->ino)));
}

typedef int change_fn(struct txn *t, const struct command *c, struct inode *inode);

static int change(struct txn *t, const struct command *c, struct store_result *r, change_fn *how)
{
    struct inode before;
    if (!tree_get(t, c->ino, &before))
        return -ESTALE;
    struct inode after = before;
    const bool revises = changes_key(t, c, &before.attr);
    /* The history must keep the old revision's content, as for a truncation to the same size. */
    const struct command same_size = {
        .op = COMMAND_SETATTR, .set = COMMAND_SET_SIZE, .size = before.attr.size_bytes};
    capture_prepare(t, revises ? &same_size : c, &before);
    int error = check_space(t, c, &before);
    if (error == 0)
        error = how(t, c, &after);
    if (error)
        return error;
    if (xattrs_is_named(name_of(c), ACL_ACCESS))
        confine_clear_set_id(t, &after.attr);
    if (is_in(name_of(c), EXPIRY_SPACE))
        expiry_follow(t, &after, xattrs_is_named(name_of(c), EXPIRY_LEASE));
    after.attr.ctime_ns = t->stamp;
    if (revises) {
        after.attr.version = t->index;
        after.attr.ordinal = t->ordinal;
        tree_note_writer(t, &after);
    }
    tree_update(t, &before, &after);
    change_set_classify(t, revises ? STORE_CHANGE_WRITE : STORE_CHANGE_ATTRIB, &after);
    r->attr = after.attr;
    return 0;
}

int apply_setxattr(struct txn *t, const struct command *c, struct store_result *r)
{
    return change(t, c, r, is_acl(name_of(c)) ? set_acl : set);
}

int apply_removexattr(struct txn *t, const struct command *c, struct store_result *r)
{
    return change(t, c, r, remove_one);
}

void apply_drop_capability(struct txn *t, struct inode *inode)
{
    xattrs_remove(t, inode, xattrs_name(CAPABILITY));
}
