/* SPDX-License-Identifier: MIT */
/*
 * command_table.h - every command of raftfsctl, with a row for each of its forms, such as
 * `volume create` and `volume set`. The checks of a command line, the steps before and after the
 * command, and help follow from the rows.
 *
 * To add one, give it a row, and lines in raftfsctl(1) and system/completion/. Tests compare those
 * with help.
 */
#ifndef RAFTFS_CTL_COMMAND_TABLE_H
#define RAFTFS_CTL_COMMAND_TABLE_H

#include "ctl/flag_table.h"

enum command_trait {
    COMMAND_NEEDS_MEMBER = 1 << 0,      /* it is refused on a client's mount */
    COMMAND_TAKES_DATA_DIR = 1 << 1,    /* of a -nomount node, which has only .status */
    COMMAND_EXPLAINS_OUTAGE = 1 << 2,   /* after a timeout, it prints a client's health */
    COMMAND_MAY_BE_STALE = 1 << 3,      /* it succeeds without a quorum, and must warn of that */
    COMMAND_HAS_SECRET = 1 << 4,        /* no message may repeat an operand */
    COMMAND_RUNS_PROGRAM = 1 << 5,      /* the flags after an operand belong to that program */
    COMMAND_SHOWS_FLAGS_FIRST = 1 << 6, /* help has them before the operands */
    COMMAND_NEEDS_FLAG = 1 << 7,        /* at least one of those that it lists */
    COMMAND_IS_HELP = 1 << 8,
    COMMAND_VIEWS_BACKUP = 1 << 9, /* with --backup, it needs no mount */
};

/*
 * The barrier before a command that acts on what this node knows. The remedies lead, restart and
 * status have none, since they must work on a node that is stuck.
 */
enum catch_up {
    CATCH_UP_NEVER,
    CATCH_UP_FOR_READS,   /* which pass their own barrier, except with consistency=local */
    CATCH_UP_FOR_STATS,   /* in every mode, since the files may be in a cached volume */
    CATCH_UP_FOR_REQUEST, /* only with a quorum: otherwise the request waits for a leader */
};

enum flag_style {
    STYLE_OPTIONAL,    /* [--flag] */
    STYLE_REPEATED,    /* [--flag]… */
    STYLE_ALTERNATIVE, /* [--previous | --flag]; the command refuses both together */
    STYLE_REQUIRED,    /* --flag, which selects this form */
};

struct flag_use {
    enum flag flag;
    enum flag_style style;
    const char *explanation; /* for this command; NULL: that of the flag's row */
};

enum { COMMAND_FLAGS = 12 }; /* the compiler refuses a row with more */

struct command {
    const char *name;
    const char *action;   /* the word that selects this form; or NULL. "list" may be left out. */
    const char *operands; /* as help shows them; or NULL */
    int least, most;      /* operands */
    int path;             /* which of them, from 1, helps to find the mount; or 0 */
    enum key_origin origin;
    struct flag_use flags[COMMAND_FLAGS]; /* a common one only for its explanation */
    unsigned traits;
    enum catch_up catch_up;
    ctl_command_fn *check; /* of the arguments, before a mount is needed; or NULL */
    ctl_command_fn *run;
    const char *summary;

    /* Only in a command's first row. */
    int (*before_flags)(struct ctl *ctl); /* or NULL */
    const char *example;
};

/* In the order of help. A command's rows are together. The last row has no name. */
extern const struct command command_table[];

/* The first row of that command, or NULL. */
const struct command *command_find(const char *name);

/* The next row of the same command, or NULL. */
const struct command *command_next_form(const struct command *form);

/* The first row of the next command, or NULL. */
const struct command *command_next(const struct command *command);

/* The flag in the row's list, or NULL. */
const struct flag_use *command_flag(const struct command *form, enum flag flag);

/* Whether this is the form of a command with actions that is given none. */
bool command_is_default(const struct command *form);

#endif
