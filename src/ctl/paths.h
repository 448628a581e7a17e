/* SPDX-License-Identifier: MIT */
/*
 * paths.h - a command's path argument as a key (access/key_path.h), with what the user is told or
 * asked about it. Functions that return an int return an exit status, and have reported a failure.
 */
#ifndef RAFTFS_CTL_PATHS_H
#define RAFTFS_CTL_PATHS_H

#include "access/key_path.h"
#include "ctl/ctl.h"

/* What the command does with the path. If it is ambiguous, a change needs confirmation. */
enum path_use { PATH_READ, PATH_CHANGE };

/* By the origin of ctl->command. out->key lives until the exit. */
int paths_resolve(const struct ctl *ctl, const char *argument, enum path_use use,
                  struct key_path *out);

/* Replaces the argument by its key. */
int paths_to_key(const struct ctl *ctl, char **argument, enum path_use use);

/* For a command that opens the file: the key beneath the mount point. An absolute path stays. */
int paths_to_file(const struct ctl *ctl, const char *argument, enum path_use use,
                  char out[2 * CTL_PATH_BYTES]);

bool paths_is_working_directory(const char *path);

/* Whether the key's first name is missing in that directory. */
bool paths_lacks_top(const char *dir, const char *key);

/* Whether a destination that was taken for a key is more likely a path outside the mount. */
bool paths_looks_local(const struct ctl *ctl, const char *argument, const struct key_path *path);

/* Whether a normalized key is strictly below another, which may be the root. */
bool paths_is_below(const char *inner, const char *outer);

/* As strcmp(), but what is below a directory follows it at once. */
int paths_compare(const char *a, const char *b);

/* A path for messages, escaped so that it is safe for a terminal. Valid until the next call. */
const char *paths_shown(const char *path);

/* The same as one word of a shell's command line, for a command that the user is to run. */
const char *paths_quoted(const char *text);

#endif
