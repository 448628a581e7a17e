/* SPDX-License-Identifier: MIT */
/*
 * actions.h - the history's calls on files, as things that each happen at one moment.
 *
 * An open *binds* its name to a file, and may empty that. A stat binds and then asks for the size.
 * The reads of one version are one action, and a listing looks for each name. A call that has
 * surely changed nothing and seen nothing has none. An *optional* action may also never happen: a
 * change in doubt, or a deferred one that nothing has confirmed.
 *
 * Names that no call connects are independent, so each such *group* is judged alone. A directory
 * that is made or removed connects the names in it.
 */
#ifndef RAFTFS_MOUNT_SIM_ACTIONS_H
#define RAFTFS_MOUNT_SIM_ACTIONS_H

#include "oracle/topics.h"
#include "oracle/values.h"

enum { GROUP_NAMES = 32, GROUP_USES = 128, GROUP_ACTIONS = 128 };

enum {
    DOES_BIND = 1 << 0,

    /* With the file that its use has bound. */
    DOES_EMPTY = 1 << 1,
    DOES_RESIZE = 1 << 2,
    DOES_WRITE = 1 << 3,
    DOES_ALLOCATE = 1 << 4,
    DOES_SET = 1 << 5, /* the mode, or the extended attribute */
    DOES_READ = 1 << 6,
    DOES_SIZE = 1 << 7, /* and the other results of a stat */
    DOES_GET = 1 << 8,  /* the extended attribute */
    DOES_LINK = 1 << 9,

    /* With names. */
    DOES_RENAME = 1 << 10,
    DOES_UNLINK = 1 << 11, /* also a directory */
    DOES_MKDIR = 1 << 12,
    DOES_LOOK = 1 << 13, /* whether `name` exists: its error says */
    DOES_TRANSACT = 1 << 14,

    FILLS_FILE = DOES_RESIZE | DOES_WRITE | DOES_ALLOCATE,
    CHANGES_CONTENT = DOES_EMPTY | FILLS_FILE,
    EXAMINES_FILE = DOES_READ | DOES_SIZE | DOES_GET,
    USES_NAMES = DOES_RENAME | DOES_UNLINK | DOES_MKDIR | DOES_LOOK | DOES_TRANSACT,
};

/* The version that a read-only descriptor may still be reading. */
struct version {
    const struct call *first; /* the read at offset 0; NULL: there is none */
    struct action *action;    /* NULL: the version may have been dropped */
    int64_t start, end;       /* of the last read */
};

/* One open file description, or one call by path. */
struct use {
    const struct call *call; /* the open, or that call */
    int name;                /* in the group */
    bool is_rewrite;
    bool ends_emptied; /* by ftruncate(2), so no write completes its value */
    bool is_whole;  /* a rewrite without an error that has kept its limits since its first write */
    bool is_prompt; /* and since its open */
    bool is_shared; /* meanwhile, something has changed the file that is no whole rewrite */
    bool is_inseparable; /* its deferred change had no reason to be committed without a write */
    bool may_find_parts; /* so its open itself may empty the file */
    bool has_old_rules;  /* it has begun at feature level 8, where a truncation can erase parts */
    bool is_certain;     /* all its calls have FATE_AS_RETURNED */
    bool has_failed;     /* so far, a change through it */
    value_id written;    /* so far, as if to an empty file */
    struct action *bind, *truncation; /* by its open; or NULL */
    struct action *first_write, *last_write;
    struct version version;
};

struct action {
    unsigned does; /* one DOES_ bit */
    struct use *use;
    const struct call *call;
    uint64_t earliest, latest; /* as the orders of moments */
    bool is_optional, is_deferred;
    bool is_in_doubt;  /* its call has failed */
    bool is_forbidden; /* FATE_ABSENT */
    int error;         /* that is its answer, such as ENOENT; or 0 */
    int name, new_name;
    int64_t offset; /* -1: it appends; of those that set or ask for a size, that */
    value_id data;
    const char *excuse; /* that it needs if it happens; or NULL */

    /* Of a write. */
    value_id written; /* its use's, with this one */
    bool is_first;    /* none of its use has succeeded before */
    bool is_streamed; /* its rewrite has surely ended early */

    /* Of what examines a file. */
    bool reaches_end;
    bool sees_parts;               /* it waits for no rewrite */
    bool may_be_old;               /* it may be from a version that its descriptor has kept */
    const struct action *foreseen; /* a deferred change, whose empty file it may show earlier */
};

struct name_group {
    const char *paths[GROUP_NAMES];
    int parents[GROUP_NAMES]; /* -1: it is not in the group */
    struct use uses[GROUP_USES];
    struct action actions[GROUP_ACTIONS];
    int name_count, use_count, action_count;
    bool moves_names; /* so a name may lead to several files */
    bool has_directories;
    bool has_large_values;
    bool is_too_large;
};

/* ---- group.c ---- */

/* Fills the group with this path and all that is connected to it. */
void group_gather(struct name_group *group, const char *path);

/* Its index in the group, or -1. */
int group_name(const struct name_group *group, const char *path);

/* Whether calls connect the two. */
bool paths_are_connected(const char *path, const char *other);

/* Whether a call makes or removes a directory there. */
bool path_is_changing_directory(const char *path);

/* The rest of the path if it is directly in that directory, else NULL. */
const char *path_within(const char *directory, const char *path);

/* ---- actions.c ---- */

/* Derives the uses and actions. */
void group_translate(struct name_group *group);

/* Then it empties the file itself, even with O_WRONLY. */
bool open_may_be_io_uring(const struct call *open);

/* Whether a part may have landed between that open's look and the commit that this call causes. */
bool deferred_may_meet_part(const struct name_group *group, const struct action *deferred,
                            const struct call *call);

#endif
