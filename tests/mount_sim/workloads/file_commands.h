/* SPDX-License-Identifier: MIT */
/*
 * file_commands.h - what cat, echo, cp, vim, dd, mv and rm do to a few files, for any workload.
 *
 * The files are a, b and c in the working directory. Only the first two exist at the start.
 */
#ifndef RAFTFS_MOUNT_SIM_FILE_COMMANDS_H
#define RAFTFS_MOUNT_SIM_FILE_COMMANDS_H

#include "workloads/plan.h"

#define TRUNCATING "O_WRONLY|O_CREAT|O_TRUNC"

/* Adds the steps of one command to an empty program. */
typedef void file_command(struct plan_program *program);

/* First of all: adds the initial files, and chooses this seed's commands and their pace. */
void file_commands_begin(const char *directory);

/* Then half of the commands are from a few of these. NULL ends them. */
void file_commands_mix_in(file_command *const *further);

file_command file_commands_add;

/* Adds a pause, mostly a short one, or nothing. */
void file_commands_pause(struct plan_program *program);

/* Adds shells that run such commands, and kill some. */
void file_commands_add_shells(const char *directory);

/* ---- Parts of commands ---- */

const char *file_commands_name(void);
void file_commands_open(struct plan_program *p, const char *name, const char *flags); /* as 3 */
void file_commands_write(struct plan_program *p, int fd);  /* if the last step has succeeded */
void file_commands_finish(struct plan_program *p, int fd); /* perhaps fsync, then close */

/* file_commands_mix_in() with the commands of names.c, or of transactions.c. */
void names_mix_in(const char *directory);
void transactions_mix_in(void);

#endif
