/* SPDX-License-Identifier: MIT */
/*
 * acl.h - POSIX access control lists, by the rules of Linux (acl(5)).
 *
 * An ACL is stored as an extended attribute in Linux's format: little-endian, u32 version 2, and
 * for each entry u16 tag, u16 permissions and u32 id. The ACL and the mode overlap, so changing
 * either updates the other.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_STORE_APPLY_ACL_H
#define RAFTFS_STORE_APPLY_ACL_H

#include <stddef.h>
#include <stdint.h>

#include "store/apply/command.h"

#define ACL_ACCESS  "system.posix_acl_access"
#define ACL_DEFAULT "system.posix_acl_default"

enum {
    ACL_BYTES = 4096, /* FUSE passes no more */
    ACL_ENTRIES = (ACL_BYTES - 4) / 8,
};

struct acl_entry {
    uint16_t tag; /* as in the attribute */
    uint16_t permissions;
    uint32_t id; /* of a user or a group */
};

struct acl {
    uint32_t count;
    struct acl_entry entries[ACL_ENTRIES];
};

/* False: invalid. An ACL without entries is valid, and means that there is none. */
bool acl_decode(struct acl *acl, const void *value, size_t bytes);
size_t acl_encode(const struct acl *acl, uint8_t value[ACL_BYTES]);

/* 0 or -EACCES, for a caller who is neither root nor the owner; `want` is a sum of permit_want. */
int acl_access(const struct acl *acl, const struct command_caller *caller, uint32_t gid,
               unsigned want);

/*
 * Updates the permission bits of `mode` from a new ACL. True: they are equivalent to it, so the ACL
 * need not be stored.
 */
bool acl_to_mode(const struct acl *acl, uint32_t *mode);

/* Updates the ACL from a new mode. */
void acl_from_mode(struct acl *acl, uint32_t mode);

/*
 * Turns a directory's default ACL into that of a file created in it with `mode`: each is reduced to
 * what both grant. Returns as acl_to_mode().
 */
bool acl_inherit(struct acl *acl, uint32_t *mode);

#endif
