/* SPDX-License-Identifier: MIT */
/*
 * step_text.h - one line of a program as words.
 *
 *     [&& | ||] NAME ARGUMENT... [= RESULT [or RESULT]...]
 *
 * A result is `ok`, a number, an errno's name, or data in quotes.
 */
#ifndef RAFTFS_MOUNT_SIM_STEP_TEXT_H
#define RAFTFS_MOUNT_SIM_STEP_TEXT_H

#include "schedule/schedule.h"

/* NULL: the line has the error. Without a schedule, it may not name a program. */
struct program_step *step_text_parse(struct schedule *schedule, struct words *line);

#endif
