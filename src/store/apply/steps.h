/* SPDX-License-Identifier: MIT */
/*
 * steps.h - the conditions and operations of a transaction, as a command carries them.
 *
 * The log holds these *steps* and not the text of .raft/txn, so the syntax can change without a
 * feature level. Each is, little-endian:
 *
 *     u8 kind  u16 line  u16 path_bytes  path  u32 argument_bytes  argument
 *
 * Lines ascend. Paths are relative to the root and not escaped; empty and "." components are
 * skipped, and a trailing slash requires a directory. Pure; any thread.
 */
#ifndef RAFTFS_STORE_APPLY_STEPS_H
#define RAFTFS_STORE_APPLY_STEPS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/array.h"
#include "base/bytes.h"

enum {
    STEPS_MAX_LINES = 1000, /* of the text, whose last one is `commit` */
    STEPS_PATH_BYTES = 4095,
};

enum step_kind {
    STEP_IF_EXISTS = 1,
    STEP_IF_ABSENT,
    STEP_IF_REVISION, /* argument: a number */
    STEP_IF_EQUALS,   /* argument: the value */
    STEP_GET,
    STEP_PUT, /* argument: the value */
    STEP_DELETE,
    STEP_MKDIR,
    STEP_RENAME,    /* argument: the new path */
    STEP_HOLDS,     /* no line or path; argument: a file whose rewrite the caller holds */
    STEP_EXECUTING, /* likewise; argument: the u64 numbers of files that run on its node */
};

/* Borrowed bytes; not NUL-terminated. */
struct slice {
    const char *data;
    size_t bytes;
};

struct step {
    enum step_kind kind;
    uint16_t line;
    struct slice path;
    struct slice argument;
    uint64_t number; /* the argument, where that is one */
};

static inline bool step_is_condition(const struct step *step)
{
    return step->kind <= STEP_IF_EQUALS;
}

static inline bool step_changes(const struct step *step)
{
    return step->kind >= STEP_PUT && step->kind <= STEP_RENAME;
}

/* Its paths have passed steps_check_path(). */
void steps_add(struct array *steps, const struct step *step);

/* Takes the next step. False at the end, or with steps->bad at one that is malformed. */
bool steps_next(struct bytes_reader *steps, struct step *step);

/* Whether all are well formed and in order. */
bool steps_are_valid(const void *data, size_t bytes);

/* 0; -EINVAL: it has ".." or a NUL, or is the root; -EPERM: a special file; -ENAMETOOLONG. */
int steps_check_path(struct slice path);

/* Takes the first component off the path. False: it has none. */
bool steps_next_name(struct slice *path, struct slice *name);

/* The last component of a valid path. */
struct slice steps_last_name(struct slice path);

#endif
