/* SPDX-License-Identifier: MIT */
/*
 * suggestion.h - what an unknown command or option may have meant, if other tools such as etcdctl
 * or consul have it. base/spelling.h finds misspelled ones. Pure.
 */
#ifndef RAFTFS_CTL_SUGGESTION_H
#define RAFTFS_CTL_SUGGESTION_H

/* How to do what another tool calls `name`, followed by `next` (which may be NULL); or NULL. */
const char *suggestion_equivalent(const char *name, const char *next);

/* The form that an option of this name, without its dashes, has here; or NULL. */
const char *suggestion_option(const char *name);

#endif
