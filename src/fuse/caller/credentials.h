/* SPDX-License-Identifier: MIT */
/*
 * credentials.h - the rights of a request's caller. Any thread; no lock may be held.
 */
#ifndef RAFTFS_FUSE_CREDENTIALS_H
#define RAFTFS_FUSE_CREDENTIALS_H

#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stdint.h>

#include "store/apply/command.h"
#include "store/store.h"

/*
 * Credentials for a command, with capabilities from feature level 2 on; give the groups back with
 * caller_close(). False: its supplementary groups cannot be read.
 */
bool caller_init(struct command_caller *caller, fuse_req_t req);

/*
 * Whether the caller is root, or has this capability (CAP_...) outside any user namespace. Costs
 * root nothing, and a caller without the capability one system call.
 */
bool caller_is_privileged(fuse_req_t req, int capability);

/*
 * A command holds COMMAND_MAX_GROUPS groups, and Linux allows more. caller_prefer() makes sure that
 * this one is among them if the caller is a member, at the cost of another.
 */
static inline bool caller_is_truncated(const struct command_caller *caller)
{
    return caller->group_count == COMMAND_MAX_GROUPS;
}
void caller_prefer(struct command_caller *caller, fuse_req_t req, uint32_t gid);

/*
 * Makes it a member: where groups cannot be read, the kernel's check has to do, which has found
 * that the caller may use what is this group's.
 */
void caller_join(struct command_caller *caller, uint32_t gid);
void caller_close(struct command_caller *caller);

/*
 * Whether the caller may do `want` (permit_want) with what has these attributes: 0 or -EACCES, as
 * the kernel would find, capabilities included; 0 if that cannot be told. A query:
 * -EAGAIN on a thread that never waits.
 */
int caller_access(fuse_req_t req, struct store *store, const struct store_attr *attr,
                  unsigned want);

#endif
