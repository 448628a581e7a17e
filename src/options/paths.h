/* SPDX-License-Identifier: MIT */
/*
 * paths.h - supplies default paths, and makes the data directory and the mount point absolute,
 * because the daemon's working directory is the root. These return as options_parse() does.
 */
#ifndef RAFTFS_OPTIONS_PATHS_H
#define RAFTFS_OPTIONS_PATHS_H

#include "options/options.h"

/* Needs the node's name, unless -data was given. */
int options_resolve_data(struct options *o);

/* Without -key, takes this user's default key file, which need not exist. */
int options_resolve_key(struct options *o);

/* After options_resolve_data(). */
int options_resolve_mountpoint(struct options *o, const char *mountpoint);

/* Of --recover and --restore. Nothing is guessed: what is named wrong would be lost. */
int options_resolve_offline(struct options *o, bool has_mountpoint);

#endif
