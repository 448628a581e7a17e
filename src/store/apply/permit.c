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

static bool is_mapped(const struct command_ids *ids, uint32_t id)
{
    for (int i = 0; i < COMMAND_ID_RANGES; i++)
        if (id >= ids->ranges[i].first && id - ids->ranges[i].first < ids->ranges[i].count)
            return true;
    return false;
}

static bool has(const struct command_caller *caller, int capability)
{
    return caller->capabilities & 1u << capability;
}

static bool is_capable(const struct command_caller *caller, int capability,
                       const struct store_attr *attr)
{
    return command_caller_is_root(caller) ||
           (has(caller, capability) && is_mapped(&caller->mapped_uids, attr->uid) &&
            is_mapped(&caller->mapped_gids, attr->gid));
}

/* As in Linux, the inode's group need not be mapped for this. */
bool permit_is_owner(const struct command_caller *caller, const struct store_attr *attr)
{
    return command_caller_is_root(caller) || caller->uid == attr->uid ||
           (has(caller, CAP_FOWNER) && is_mapped(&caller->mapped_uids, attr->uid));
}

bool permit_keeps_sgid(const struct command_caller *caller, const struct store_attr *attr)
{
    return permit_in_group(caller, attr->gid) || is_capable(caller, CAP_FSETID, attr);
}

bool permit_keeps_suid(const struct command_caller *caller)
{
    return has(caller, CAP_FSETID) && command_ids_are_all(&caller->mapped_uids);
}

bool permit_reads_all(const struct command_caller *caller)
{
    return command_caller_is_root(caller) ||
           ((has(caller, CAP_DAC_OVERRIDE) || has(caller, CAP_DAC_READ_SEARCH)) &&
            command_ids_are_all(&caller->mapped_uids) && command_ids_are_all(&caller->mapped_gids));
}

bool permit_may_act_as(const struct command_caller *caller, uint32_t uid, uint32_t gid)
{
    const struct store_attr ids = {.uid = uid, .gid = gid};
    return (caller->uid == uid && caller->gid == gid) ||
           (caller->uid == 0 && is_capable(caller, CAP_DAC_OVERRIDE, &ids));
}

int permit_setattr(const struct command *c, const struct store_attr *attr)
{
    const struct command_caller *who = &c->caller;
    if ((c->set & COMMAND_SET_MODE) && !permit_is_owner(who, attr))
        return -EPERM;
    if (is_capable(who, CAP_CHOWN, attr))
        return 0;
    bool owns = who->uid == attr->uid;
    if ((c->set & COMMAND_SET_UID) && (!owns || c->uid != attr->uid))
        return -EPERM;
    if ((c->set & COMMAND_SET_GID) &&
        (!owns || (c->gid != attr->gid && !permit_in_group(who, c->gid))))
        return -EPERM;
    return 0;
}

/* Whether a capability grants `want`, whatever the mode and the ACL say. */
static bool overrides(const struct command_caller *caller, const struct store_attr *attr,
                      unsigned want)
{
    bool is_dir = S_ISDIR(attr->mode);
    unsigned reading = is_dir ? PERMIT_READ | PERMIT_EXECUTE : PERMIT_READ;
    if (!(want & ~reading) && is_capable(caller, CAP_DAC_READ_SEARCH, attr))
        return true;
    bool executable = is_dir || (attr->mode & 0111);
    return (executable || !(want & PERMIT_EXECUTE)) && is_capable(caller, CAP_DAC_OVERRIDE, attr);
}

int permit_access(const struct command_caller *caller, const struct store_attr *attr, unsigned want)
{
    unsigned have = attr->mode & 7;
    if (caller->uid == attr->uid)
        have = (attr->mode >> 6) & 7;
    else if (permit_in_group(caller, attr->gid))
        have = (attr->mode >> 3) & 7;
    return (want & ~have) && !overrides(caller, attr, want) ? -EACCES : 0;
}

/* As Linux, which asks no list that the group's permissions mask whole. */
bool permit_needs_acl(const struct command_caller *caller, const struct store_attr *attr,
                      unsigned want)
{
    return attr->has_xattrs && !command_caller_is_root(caller) && caller->uid != attr->uid &&
           (attr->mode & 070) && !overrides(caller, attr, want);
}

int permit_by_value(const struct command_caller *caller, const struct store_attr *attr,
                    unsigned want, const void *value, size_t bytes)
{
    struct acl acl;
    if (bytes == 0 || !acl_decode(&acl, value, bytes))
        return permit_access(caller, attr, want);
    return acl_access(&acl, caller, attr->gid, want);
}

int permit_by_acl(struct sql *sql, const struct command_caller *caller,
                  const struct store_attr *attr, unsigned want)
{
    uint8_t value[ACL_BYTES];
    ssize_t bytes = 0;
    if (permit_needs_acl(caller, attr, want))
        bytes = xattrs_get(sql, attr->ino, xattrs_name(ACL_ACCESS), value, sizeof(value));
    return permit_by_value(caller, attr, want, value, bytes > 0 ? (size_t)bytes : 0);
}

int permit_delete(struct sql *sql, const struct command_caller *caller,
                  const struct store_attr *dir, const struct store_attr *victim)
{
    int error = permit_by_acl(sql, caller, dir, PERMIT_WRITE | PERMIT_EXECUTE);
    if (error || !(dir->mode & S_ISVTX))
        return error;
    bool owns = caller->uid == victim->uid || caller->uid == dir->uid;
    return owns || is_capable(caller, CAP_FOWNER, victim) ? 0 : -EPERM;
}
