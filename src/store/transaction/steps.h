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
#ifndef RAFTFS_STORE_TRANSACTION_STEPS_H
#define RAFTFS_STORE_TRANSACTION_STEPS_H

#include <stdint.h>

#include "base/array.h"
#include "base/bytes.h"
#include "formats/txn_limits.h"

enum {
    STEPS_MAX_LINES = TXN_LINES, /* of the text, whose last one is `commit` */
    STEPS_PATH_BYTES = 4095,
    STEPS_SHORT_NAMES = 64, /* instead of TXN_NAMES, with STEP_SHORT */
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

    /* From LEVEL_TREE_STEPS on; those that only read need no level outside the log. */
    STEP_IF_TAG, /* argument: a number */
    STEP_LIST,   /* argument: a byte of step_options, then the prefix */
    STEP_RMTREE, /* likewise */
    STEP_MKDIRS,
    STEP_CHMOD,       /* argument: a number */
    STEP_CHOWN,       /* argument: uid << 32 | gid */
    STEP_SYMLINK,     /* argument: the target */
    STEP_SETXATTR,    /* argument: the name, a NUL and the value */
    STEP_REMOVEXATTR, /* argument: the name */

    STEP_MTIME, /* from LEVEL_MTIME_STEP on; argument: signed nanoseconds since the epoch */
};

/* Sets of kinds, in which bit k stands for kind k. */
enum {
    STEPS_CONDITIONS = 1 << STEP_IF_EXISTS | 1 << STEP_IF_ABSENT | 1 << STEP_IF_REVISION |
                       1 << STEP_IF_EQUALS | 1 << STEP_IF_TAG,
    STEPS_READING = 1 << STEP_GET | 1 << STEP_LIST,
    STEPS_SEEING_VALUES =
        STEPS_READING | 1 << STEP_IF_REVISION | 1 << STEP_IF_EQUALS | 1 << STEP_IF_TAG,
    STEPS_REMOVING = 1 << STEP_DELETE | 1 << STEP_RMTREE,
    STEPS_GROWING = 1 << STEP_PUT | 1 << STEP_MKDIR | 1 << STEP_RENAME | 1 << STEP_MKDIRS |
                    1 << STEP_CHMOD | 1 << STEP_CHOWN | 1 << STEP_SYMLINK | 1 << STEP_SETXATTR |
                    1 << STEP_REMOVEXATTR | 1 << STEP_MTIME,
    STEPS_CHANGING = STEPS_REMOVING | STEPS_GROWING,
    STEPS_OF_TREES = (2 << STEP_MTIME) - (1 << STEP_IF_TAG), /* need LEVEL_TREE_STEPS or more */
};

enum step_options {
    STEP_NAMES = 1 << 0, /* the names in the directory, too */
    STEP_DEEP = 1 << 1,  /* and all below them */
    STEP_VALUES = 1 << 2,
    STEP_XATTRS = 1 << 3,
    STEP_PREFIX = 1 << 4, /* only names that start with it; RMTREE keeps the directory */
    STEP_SHORT = 1 << 5,  /* lowers the transaction's limit of names, from LEVEL_SHORT_WALKS on */
};

#define STEP_SAME_ID UINT32_MAX /* CHOWN leaves this one as it is */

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
    return STEPS_CONDITIONS & 1u << step->kind;
}

static inline bool step_changes(const struct step *step)
{
    return STEPS_CHANGING & 1u << step->kind;
}

/* Of LIST and RMTREE. */
static inline unsigned step_options(const struct step *step)
{
    return (uint8_t)step->argument.data[0];
}

static inline struct slice step_prefix(const struct step *step)
{
    return (struct slice){step->argument.data + 1, step->argument.bytes - 1};
}

/* Whether it visits the names below its path. The step need not be valid. */
static inline bool step_walks(const struct step *step)
{
    return step->argument.bytes > 0 &&
           (step->kind == STEP_RMTREE ||
            (step->kind == STEP_LIST && (step_options(step) & STEP_NAMES)));
}

static inline bool step_is_short(const struct step *step)
{
    return step_walks(step) && (step_options(step) & STEP_SHORT);
}

/* Of SETXATTR and REMOVEXATTR. */
struct slice step_attribute(const struct step *step);

/* Whether its path may be the root. */
bool step_takes_root(const struct step *step);

/* The step is valid. */
void steps_add(struct array *steps, const struct step *step);

/*
 * A label (formats/label.h) is the path of a STEP_HOLDS of file 0, which every level ignores. So a
 * sender need not know the cluster's level, as a client cannot. steps_label() is empty for none.
 */
void steps_add_label(struct array *steps, struct slice label);
struct slice steps_label(const void *data, size_t bytes);

/* Takes the next step. False at the end, or with steps->bad at one that is malformed. */
bool steps_next(struct bytes_reader *steps, struct step *step);

/* Whether all are well formed and in order. */
bool steps_are_valid(const void *data, size_t bytes);

/* Sets or clears STEP_SHORT in each step that walks. False: none does. */
bool steps_set_short(struct array *steps, bool is_short);

/* The set of their kinds. */
unsigned steps_kinds(const void *data, size_t bytes);

/* The feature level that a command with this set of kinds needs. */
uint32_t steps_level(unsigned kinds);

/* 0; -EINVAL: it has ".." or a NUL, or is the root; -EPERM: a special file; -ENAMETOOLONG. */
int steps_check_path(struct slice path);

bool steps_is_root(struct slice path);

/* 0 or the errno of symlink(2). */
int steps_check_target(struct slice target);

/*
 * Whether a transaction may set and list the attribute: user.* and ACLs. Only the kernel can check
 * the capabilities that the other namespaces need.
 */
bool steps_allows_attribute(struct slice name);

/* Takes the first component off the path. False: it has none. */
bool steps_next_name(struct slice *path, struct slice *name);

/* The last component of a valid path; {NULL, 0} of the root. */
struct slice steps_last_name(struct slice path);

#endif
