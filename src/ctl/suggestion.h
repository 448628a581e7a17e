/* SPDX-License-Identifier: MIT */
/*
 * suggestion.h - what an unknown command may have meant: a misspelled one, or one of etcdctl or
 * consul that has another name here. Pure.
 */
#ifndef RAFTFS_CTL_SUGGESTION_H
#define RAFTFS_CTL_SUGGESTION_H

#include <stddef.h>

/* How to do what another tool calls `name`, followed by `next` (which may be NULL); or NULL. */
const char *suggestion_equivalent(const char *name, const char *next);

/* The nearest of the commands, in any case; NULL if none is near. The first wins a tie. */
const char *suggestion_nearest(const char *name, const char *const *commands, size_t count);

#endif
