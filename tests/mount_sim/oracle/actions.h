/* SPDX-License-Identifier: MIT */
/*
 * actions.h - the history's calls on files, as things that each happen at one moment.
 *
 * An open *binds* its name to a file, and may empty that. A stat binds and then asks for the size.
 * The reads of one version are one action. A call that has surely changed nothing and seen nothing
 * has none. An *optional* action may also never happen: a change in doubt, or a deferred one that
 * no call has confirmed.
 *
 * Names that no rename connects are independent, so each such *group* is judged alone.
 */
#ifndef RAFTFS_MOUNT_SIM_ACTIONS_H
#define RAFTFS_MOUNT_SIM_ACTIONS_H

#include "oracle/topics.h"
#include "oracle/values.h"

enum { GROUP_NAMES = 32, GROUP_USES = 128, GROUP_ACTIONS = 128 };

enum {
    DOES_BIND = 1 << 0,
    DOES_EMPTY = 1 << 1,
    DOES_RESIZE = 1 << 2,
    DOES_WRITE = 1 << 3,
    DOES_READ = 1 << 4,
    DOES_SIZE = 1 << 5,
    DOES_RENAME = 1 << 6,
    DOES_UNLINK = 1 << 7,
};

/* One open file description, or one call by path. */
struct use {
    const struct call *call; /* the open, or that call */
    int name;                /* in the group */
    bool is_rewrite;
    bool is_whole;       /* a rewrite that has kept its time limits, and had no error */
    bool is_inseparable; /* its deferred change had no reason to be committed without a write */
    bool is_certain;     /* all its calls have FATE_AS_RETURNED */
    bool has_failed;     /* so far, a change through it */
    value_id written;    /* so far, as if to an empty file */
    struct action *bind, *truncation; /* by its open; or NULL */
    struct action *first_write, *last_write;
    struct action *version; /* the read that the next one may continue */
};

struct action {
    unsigned does; /* one DOES_ bit */
    struct use *use;
    const struct call *call;
    uint64_t earliest, latest; /* as the orders of moments */
    bool is_optional, is_deferred;
    bool is_in_doubt;  /* its call has failed */
    bool is_forbidden; /* FATE_ABSENT */
    int error;         /* ENOENT or EEXIST if that is its answer; else 0 */
    int new_name;
    int64_t offset; /* -1: it appends; of DOES_RESIZE and DOES_SIZE, the size */
    value_id data;
    value_id written; /* its use's, with this write */
    bool reaches_end; /* a read */
    bool sees_parts;  /* a read that waits for no rewrite */
};

struct name_group {
    const char *paths[GROUP_NAMES];
    struct use uses[GROUP_USES];
    struct action actions[GROUP_ACTIONS];
    int name_count, use_count, action_count;
    bool moves_names; /* it has a rename or an unlink */
    bool is_too_large;
};

/* Fills the group with this path and all that renames connect to it. */
void group_gather(struct name_group *group, const char *path);

/* Its index in the group, or -1. */
int group_name(const struct name_group *group, const char *path);

/* Derives the uses and actions. */
void group_translate(struct name_group *group);

#endif
