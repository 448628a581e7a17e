/* SPDX-License-Identifier: MIT */
/*
 * permit.h - who may do what, by the rules of Linux: owner, group, others, capabilities.
 *
 * The kernel asks the same questions before it sends a request (default_permissions), but of the
 * attributes of that moment; these are asked when a command is applied.
 *
 * uid 0 has all capabilities, unless it is marked COMMAND_LIMITED_ROOT. Other callers have those
 * that their command lists, and they count only for an inode whose owner and group are mapped in
 * the caller's user namespace (user_namespaces(7)). What rests on a capability alone, as making a
 * device or setting a trusted attribute, is left to the kernel's check: no other node can change
 * the answer.
 *
 * Any thread.
 */
#ifndef RAFTFS_STORE_APPLY_PERMIT_H
#define RAFTFS_STORE_APPLY_PERMIT_H

#include <linux/capability.h>

#include "store/apply/command.h"
#include "store/sqlite/sql.h"
#include "store/types.h"

enum permit_want { PERMIT_EXECUTE = 1, PERMIT_WRITE = 2, PERMIT_READ = 4 };

/* Those that the rules ask for; bits as Linux numbers them. */
enum {
    PERMIT_CAPABILITIES = 1 << CAP_CHOWN | 1 << CAP_DAC_OVERRIDE | 1 << CAP_DAC_READ_SEARCH |
                          1 << CAP_FOWNER | 1 << CAP_FSETID,
};

bool permit_in_group(const struct command_caller *caller, uint32_t gid);

/* The owner, or a caller with CAP_FOWNER. */
bool permit_is_owner(const struct command_caller *caller, const struct store_attr *attr);

/* Whether the inode's sgid bit may stay: a member of its group, or a caller with CAP_FSETID. */
bool permit_keeps_sgid(const struct command_caller *caller, const struct store_attr *attr);

/* Whether suid and sgid survive the caller's writes: CAP_FSETID, outside any user namespace. */
bool permit_keeps_suid(const struct command_caller *caller);

/* Whether capabilities let the caller read and search everything. */
bool permit_reads_all(const struct command_caller *caller);

/* Whether these are the caller's ids, or it is uid 0 and overrides the permissions of their files.
 */
bool permit_may_act_as(const struct command_caller *caller, uint32_t uid, uint32_t gid);

/* Whether the caller may set the mode, owner and group that a SETATTR names: 0 or -EPERM. */
int permit_setattr(const struct command *command, const struct store_attr *attr);

/* 0 or -EACCES, by the mode and capabilities; `want` is a sum of permit_want. */
int permit_access(const struct command_caller *caller, const struct store_attr *attr,
                  unsigned want);

/* The same by the inode's access control list, if it has one, which the transaction `sql` shows. */
int permit_by_acl(struct sql *sql, const struct command_caller *caller,
                  const struct store_attr *attr, unsigned want);

/* Its two halves, for a list that is read elsewhere. Without one, `bytes` is 0. */
bool permit_needs_acl(const struct command_caller *caller, const struct store_attr *attr,
                      unsigned want);
int permit_by_value(const struct command_caller *caller, const struct store_attr *attr,
                    unsigned want, const void *value, size_t bytes);

/* Whether the caller may take `victim` out of `dir`: 0, -EACCES, or -EPERM (sticky directory). */
int permit_delete(struct sql *sql, const struct command_caller *caller,
                  const struct store_attr *dir, const struct store_attr *victim);

#endif
