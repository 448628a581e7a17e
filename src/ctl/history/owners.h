/* SPDX-License-Identifier: MIT */
/* owners.h - the names of users and groups. They are cached: a lookup may ask a directory service.
 */
#ifndef RAFTFS_CTL_OWNERS_H
#define RAFTFS_CTL_OWNERS_H

#include <stdint.h>

enum { OWNERS_NAME_BYTES = 64 };

/* NULL: this machine does not know it. Valid until the next call. */
const char *owners_user(uint32_t uid);
const char *owners_group(uint32_t gid);

#endif
