/* SPDX-License-Identifier: MIT */
/*
 * escape.h - any bytes as one word of a line: .raft/events and .raft/txn.
 *
 * Control characters, the space and the backslash are written as a backslash and three octal
 * digits, as in /proc/mounts. Any thread.
 */
#ifndef RAFTFS_BASE_ESCAPE_H
#define RAFTFS_BASE_ESCAPE_H

#include <stddef.h>

#include "base/array.h"

enum { ESCAPE_BYTES = 4 }; /* of one escaped byte */

size_t escape_length(const void *data, size_t bytes);

/* `out` has space for escape_length(). Returns the end; adds no NUL. */
char *escape_encode(char *out, const void *data, size_t bytes);

void escape_append(struct array *text, const void *data, size_t bytes);

/* In place; *bytes shrinks. False: a backslash is not followed by an octal number up to 377. */
bool escape_decode(char *text, size_t *bytes);

/* The same for a string that is known to be valid. Returns its new length. */
size_t escape_decode_string(char *text);

#endif
