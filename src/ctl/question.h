/* SPDX-License-Identifier: MIT */
/*
 * question.h - confirmation before a change that may not be what was meant.
 *
 * A person at a terminal is asked. A script cannot answer, so its command fails. --yes gives the
 * answer in advance.
 */
#ifndef RAFTFS_CTL_QUESTION_H
#define RAFTFS_CTL_QUESTION_H

#include "ctl/ctl.h"

/*
 * The text states what is about to happen, as in "forget / erases all history". With --dry-run it
 * only warns. Returns CTL_DONE to go on; otherwise it has said that nothing was changed, so call it
 * before the first change.
 */
int question_confirm(const struct ctl *ctl, const char *format, ...)
    __attribute__((format(printf, 2, 3), warn_unused_result));

/* Whether a person would be asked, without --yes and --dry-run. */
bool question_has_terminal(void);

/* The same warning, for a command that only reads. It never asks. */
void question_warn(const struct ctl *ctl, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
