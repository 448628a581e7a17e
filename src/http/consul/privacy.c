/* SPDX-License-Identifier: MIT */
#include "http/consul/privacy.h"

#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>
#include <sys/stat.h>

static bool has_public_keys;
static mode_t own_umask;

void privacy_init(bool is_public)
{
    has_public_keys = is_public;
    own_umask = umask(0) | (is_public ? 0 : S_IRWXO);
    umask(own_umask);
}

bool privacy_is_public(void)
{
    return has_public_keys;
}

mode_t privacy_umask(void)
{
    return own_umask;
}

/* The mask follows the group's entry, and takes its place. */
mode_t privacy_inherited_mode(const char *acl, size_t bytes)
{
    mode_t owner = 0, group = 0, other = 0;
    struct posix_acl_xattr_entry entry;
    for (size_t at = sizeof(struct posix_acl_xattr_header); at + sizeof(entry) <= bytes;
         at += sizeof(entry)) {
        memcpy(&entry, acl + at, sizeof(entry));
        mode_t tag = le16toh(entry.e_tag), bits = le16toh(entry.e_perm) & 7;
        if (tag == ACL_USER_OBJ)
            owner = bits;
        else if (tag == ACL_GROUP_OBJ || tag == ACL_MASK)
            group = bits;
        else if (tag == ACL_OTHER)
            other = bits;
    }
    return owner << 6 | group << 3 | other;
}

/* Theirs is the last entry. */
void privacy_close_acl(char *acl, size_t bytes)
{
    struct posix_acl_xattr_entry entry;
    memset(acl + bytes - sizeof(entry) + offsetof(typeof(entry), e_perm), 0, sizeof(entry.e_perm));
}
