/* SPDX-License-Identifier: MIT */
/*
 * excuses.h - where the mount may differ from a local file system.
 *
 * An *excuse* is a sentence of docs/reference. The oracle accepts an error or an odd result only
 * through one, and a test finds each sentence in its page. So the oracle cannot become more
 * lenient than what users are told.
 */
#ifndef RAFTFS_MOUNT_SIM_EXCUSES_H
#define RAFTFS_MOUNT_SIM_EXCUSES_H

/* Counts a use of that row of excuses.c, as "excuse: NAME". Returns true. */
bool excused(const char *name);

/* Prints each excuse whose sentence is not in its page, line breaks aside. False: there is one. */
bool excuses_check(const char *reference_directory);

#endif
