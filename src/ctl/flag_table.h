/* SPDX-License-Identifier: MIT */
/*
 * flag_table.h - every option of raftfsctl, a row each. Parsing and help follow from the rows.
 *
 * To add one, give it a name here, a row, and a member of struct ctl. Then list it in the rows of
 * its commands (command_table.h).
 */
#ifndef RAFTFS_CTL_FLAG_TABLE_H
#define RAFTFS_CTL_FLAG_TABLE_H

#include <stddef.h>

#include "ctl/ctl.h"

enum flag {
    FLAG_NONE, /* an unused place in a list */

    FLAG_MOUNT,
    FLAG_TIMEOUT,
    FLAG_OUTPUT,
    FLAG_YES,
    FLAG_HELP,
    FLAG_VERSION,

    FLAG_EXEC,
    FLAG_DEEP,
    FLAG_REREAD,
    FLAG_TTL,
    FLAG_IF_ABSENT,
    FLAG_IF_REVISION,
    FLAG_PREFIX,
    FLAG_QUOTA,
    FLAG_FILES,
    FLAG_SYMLINKS,
    FLAG_CACHED,
    FLAG_BUFFERED,
    FLAG_PARENTS,
    FLAG_DELETE,
    FLAG_DRY_RUN,
    FLAG_ATOMIC,
    FLAG_NO_PERMS,
    FLAG_OWNERS,
    FLAG_EXCLUDE,
    FLAG_TO,
    FLAG_LAST,
    FLAG_SINCE,
    FLAG_AT,
    FLAG_BACKUP,
    FLAG_LONG,
    FLAG_RECURSIVE,
    FLAG_UNTIL,
    FLAG_USER,
    FLAG_NODE,
    FLAG_SKIP_MISSING,
    FLAG_LINES,
    FLAG_FROM,
    FLAG_MERGE,
    FLAG_FORCE,
    FLAG_VALUES,

    FLAG_END
};

#define FLAG_FIRST (FLAG_NONE + 1)

/* Beside the exit statuses: the flag has printed its answer, and no command is to run. */
enum { FLAG_ANSWERED = -1 };

struct flag_row {
    const char *name;        /* after "--"; or NULL */
    char letter;             /* after "-"; or 0 */
    const char *argument;    /* as help shows it; NULL: it takes none */
    const char *implied;     /* the value if the argument is left out; NULL: it cannot be */
    const char *explanation; /* one line; NULL: the row of each command has its own */
    bool is_common;          /* every command takes it */

    /*
     * An abbreviation that fits several flags means the one of the lowest generation. So give a new
     * flag a higher one than any released flag has, and scripts keep working. If its whole name
     * is such an abbreviation, that keeps its meaning in the commands of the older flag.
     */
    int generation;

    int (*set)(struct ctl *ctl, const char *value); /* CTL_DONE to go on */
    size_t member; /* without `set`: the offset in struct ctl of its bool, or of its argument */
};

extern const struct flag_row flag_table[FLAG_END];

#endif
