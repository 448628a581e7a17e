/* SPDX-License-Identifier: MIT */
/* volume_limit.h - how many volumes a cluster can have. raftfsctl restore checks it in advance. */
#ifndef RAFTFS_FORMATS_VOLUME_LIMIT_H
#define RAFTFS_FORMATS_VOLUME_LIMIT_H

enum { VOLUME_LIMIT = 10000 };

#endif
