/* SPDX-License-Identifier: MIT */
/*
 * excuses.h - where the mount may differ from a local file system.
 *
 * An *excuse* is a sentence of docs/reference. The oracle accepts an error or an odd result only
 * through one, and a test finds each sentence in its page. So the oracle cannot become more
 * lenient than what users are told. Each also has one of four kinds, which excuses.c names.
 */
#ifndef RAFTFS_MOUNT_SIM_EXCUSES_H
#define RAFTFS_MOUNT_SIM_EXCUSES_H

/* Counts a use of that row of excuses.c, as "excuse: NAME". Returns true. */
bool excused(const char *name);

/*
 * Prints each excuse that has no kind, or whose sentence is not in its page, line breaks aside, or
 * not in the list that its kind names. False: there is one.
 */
bool excuses_check(const char *reference_directory);

#endif
