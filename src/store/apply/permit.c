/* SPDX-License-Identifier: MIT */
#include "store/apply/permit.h"

#include <errno.h>
#include <sys/stat.h>

#include "store/apply/acl.h"
#include "store/tables/xattrs.h"

bool permit_in_group(const struct command_caller *caller, uint32_t gid)
{
    if (caller->gid == gid)
        return true;
    for (uint16_t i = 0; i < caller->group_count; i++)
        if (caller->groups[i] == gid)
            return true;
    return false;
}

bool permit_is_owner(const struct command_caller *caller, const struct store_attr *attr)
{
    return caller->uid == 0 || caller->uid == attr->uid;
}

int permit_access(const struct command_caller *caller, const struct store_attr *attr, unsigned want)
{
    if (caller->uid == 0) {
        bool executable = S_ISDIR(attr->mode) || (attr->mode & 0111);
        return (want & PERMIT_EXECUTE) && !executable ? -EACCES : 0;
    }
    unsigned have = attr->mode & 7;
    if (caller->uid == attr->uid)
        have = (attr->mode >> 6) & 7;
    else if (permit_in_group(caller, attr->gid))
        have = (attr->mode >> 3) & 7;
    return (want & ~have) ? -EACCES : 0;
}

/* As Linux, which asks no list that the group's permissions mask whole. */
int permit_by_acl(struct sql *sql, const struct command_caller *caller,
                  const struct store_attr *attr, unsigned want)
{
    struct acl acl;
    uint8_t value[ACL_BYTES];
    ssize_t bytes = 0;
    if (attr->has_xattrs && caller->uid != 0 && caller->uid != attr->uid && (attr->mode & 070))
        bytes = xattrs_get(sql, attr->ino, xattrs_name(ACL_ACCESS), value, sizeof(value));
    if (bytes <= 0 || !acl_decode(&acl, value, (size_t)bytes))
        return permit_access(caller, attr, want);
    return acl_access(&acl, caller, attr->gid, want);
}

int permit_delete(struct sql *sql, const struct command_caller *caller,
                  const struct store_attr *dir, const struct store_attr *victim)
{
    int error = permit_by_acl(sql, caller, dir, PERMIT_WRITE | PERMIT_EXECUTE);
    if (error || !(dir->mode & S_ISVTX))
        return error;
    return permit_is_owner(caller, victim) || permit_is_owner(caller, dir) ? 0 : -EPERM;
}
