/* SPDX-License-Identifier: MIT */
/*
 * file_commands.h - what cat, echo, cp, vim, dd, mv and rm do to a few files, for any workload.
 *
 * The files are a, b and c in the working directory. Only the first two exist at the start.
 */
#ifndef RAFTFS_MOUNT_SIM_FILE_COMMANDS_H
#define RAFTFS_MOUNT_SIM_FILE_COMMANDS_H

#include "workloads/plan.h"

/* First of all: adds the initial files, and chooses this seed's commands and their pace. */
void file_commands_begin(const char *directory);

/* Adds the steps of one command to an empty program. */
void file_commands_add(struct plan_program *program);

/* Adds a pause, mostly a short one, or nothing. */
void file_commands_pause(struct plan_program *program);

/* Adds shells that run such commands, and kill some. */
void file_commands_add_shells(const char *directory);

#endif
