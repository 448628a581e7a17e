/* SPDX-License-Identifier: MIT */
/* values.h - contents of files, as numbers. Equal contents have the same one, and 0 is empty. */
#ifndef RAFTFS_MOUNT_SIM_VALUES_H
#define RAFTFS_MOUNT_SIM_VALUES_H

#include <stddef.h>
#include <stdint.h>

typedef uint32_t value_id;

value_id value_of(const char *data, size_t bytes);
const char *value_data(value_id value);
size_t value_bytes(value_id value);

/* As pwrite(2) and ftruncate(2) would leave it. */
value_id value_written(value_id value, size_t offset, value_id data);
value_id value_resized(value_id value, size_t bytes);

#endif
