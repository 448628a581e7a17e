/* SPDX-License-Identifier: MIT */
/*
 * volume_statfs.h - in a volume, statfs(2) gives its quotas and what is free of them, with bytes
 * rounded to blocks. Any user may ask, also on a client. Pure; any thread.
 */
#ifndef RAFTFS_ACCESS_VOLUME_STATFS_H
#define RAFTFS_ACCESS_VOLUME_STATFS_H

#include <stdint.h>
#include <sys/statvfs.h>

/* Outside volumes, this many files are always free. */
static inline bool volume_statfs_has_quotas(const struct statvfs *st)
{
    return st->f_ffree != UINT32_MAX;
}

#endif
