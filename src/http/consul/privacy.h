/* SPDX-License-Identifier: MIT */
/*
 * privacy.h - new keys and directories give other users no access, unless the server has -public.
 *
 * The umask does that. A default ACL counts instead of the umask, so where one gives others access,
 * the transaction that creates a file also *closes* it with `chmod` (draft.h). That changes no
 * other entry of its ACL. A set-group-ID directory inherits a closed ACL instead.
 *
 * Any thread.
 */
#ifndef RAFTFS_HTTP_CONSUL_PRIVACY_H
#define RAFTFS_HTTP_CONSUL_PRIVACY_H

#include <stddef.h>
#include <sys/types.h>

/* Once, before other threads start: it sets the umask. */
void privacy_init(bool is_public);

bool privacy_is_public(void);
mode_t privacy_umask(void);

/* The permission bits that a directory gets from this value of system.posix_acl_default. */
mode_t privacy_inherited_mode(const char *acl, size_t bytes);

/* Takes all access from others in such a value. */
void privacy_close_acl(char *acl, size_t bytes);

#endif
