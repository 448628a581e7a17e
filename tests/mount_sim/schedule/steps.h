/* SPDX-License-Identifier: MIT */
/*
 * steps.h - the table of what a program can do. Most steps are one system call.
 *
 * A step's result becomes the program's *status*, which && and || test, as in a shell. One whose
 * descriptor is not open gives EBADF without a call, so that any line of a schedule can be dropped.
 */
#ifndef RAFTFS_MOUNT_SIM_STEPS_H
#define RAFTFS_MOUNT_SIM_STEPS_H

#include "schedule/schedule.h"

struct actor;

enum { STEP_DESCRIPTORS = 10, STEP_MOST_COUNT = 4 << 20 };

/* Each names the members of struct argument that it sets. */
enum argument_kind {
    ARGUMENT_NONE,
    ARGUMENT_FD,          /* number; it is open when the step runs */
    ARGUMENT_NEW_FD,      /* number; if it is open, it is closed first */
    ARGUMENT_PATH,        /* text */
    ARGUMENT_TEXT,        /* text, bytes */
    ARGUMENT_NUMBER,      /* number */
    ARGUMENT_COUNT,       /* number, from 1 to STEP_MOST_COUNT */
    ARGUMENT_CONSTANTS,   /* number */
    ARGUMENT_DURATION,    /* number, in microseconds */
    ARGUMENT_PROGRAM,     /* program */
    ARGUMENT_NEW_PROGRAM, /* program, which this step starts */
    ARGUMENT_FAULT,       /* fault; it is the last argument */
    ARGUMENT_EVENT,       /* trigger; likewise */
};

struct step_type {
    const char *usage; /* its first word is the step's name */
    int64_t (*run)(struct actor *actor, const struct argument *arguments);
    enum argument_kind arguments[STEP_ARGUMENTS];
    int optional_from; /* the first argument that may be omitted; 0: none may */
    bool keeps_status;
};

/* The parts of the table, each in its file and listed in steps.c. An empty row ends one. */
extern const struct step_type file_steps[];
extern const struct step_type name_steps[];
extern const struct step_type transaction_steps[];
extern const struct step_type process_steps[];
extern const struct step_type order_steps[];
extern const struct step_type daemon_steps[];
extern const struct step_type volume_steps[];
extern const struct step_type writer_steps[];
extern const struct step_type lock_steps[];

/* NULL: there is none. */
const struct step_type *step_type_find(const char *name);

void step_types_print(void);

#endif
