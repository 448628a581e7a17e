/* SPDX-License-Identifier: MIT */
/*
 * streams.h - standard output and standard error, which may be closed, full or unread.
 *
 * stdio remembers that a write has failed but not why, and it waits for a reader without limit. So
 * stdout and stderr are replaced by streams that write to the same descriptors. They have no
 * fileno(). Call these functions on the main thread.
 */
#ifndef RAFTFS_CTL_STREAMS_H
#define RAFTFS_CTL_STREAMS_H

/* First in main(). It also keeps files from getting the number of a closed standard descriptor. */
void streams_open(void);

/* Last in main(). Reports failed output, which turns an exit status of success into failure. */
int streams_finish(int status);

/* From now on, a closed pipe or a file size limit fails a write, and does not kill the process. */
void streams_survive_failure(void);

/* Once `fd` is readable, a stream whose reader has stalled for a second fails. */
void streams_limit_waiting(int fd);

/*
 * Writes a line to stderr, and returns whether more can follow. From now on, stderr goes to the
 * controlling terminal if its descriptor fails: Ctrl-C also kills the reader in `2>&1 | tee`.
 */
bool streams_reach_user(const char *line);

#endif
