/* SPDX-License-Identifier: MIT */
/* transaction_call.h - what the history knows of a CALL_TRANSACTION. */
#ifndef RAFTFS_MOUNT_SIM_TRANSACTION_CALL_H
#define RAFTFS_MOUNT_SIM_TRANSACTION_CALL_H

#include <stddef.h>

enum { TRANSACTION_LINES = 6 };

/* The conditions come first. */
enum line_kind {
    LINE_EXISTS,
    LINE_ABSENT,
    LINE_EQUALS,
    LINE_GET,
    LINE_PUT,
    LINE_DELETE,
    LINE_RENAME,
    LINE_KINDS
};

struct transaction_line {
    enum line_kind kind;
    const char *path, *new_path;
    const char *data; /* of a `get`, its result: NULL if the file was absent */
    size_t data_bytes;
};

struct transaction_call {
    struct transaction_line lines[TRANSACTION_LINES];
    int line_count;
    bool has_results;
};

#define transaction_for_each(line, transaction)                        \
    for (const struct transaction_line *(line) = (transaction)->lines; \
         (line) < (transaction)->lines + (transaction)->line_count; (line)++)

#endif
