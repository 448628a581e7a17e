/* SPDX-License-Identifier: MIT */
/* usage.h - prints raftfs --help, from the rows of table.h. */
#ifndef RAFTFS_OPTIONS_USAGE_H
#define RAFTFS_OPTIONS_USAGE_H

/* Returns as options_print() does. */
[[nodiscard]] int options_print_usage(void);

#endif
