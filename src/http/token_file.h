/* SPDX-License-Identifier: MIT */
/*
 * token_file.h - loads the tokens from their file, and follows its edits.
 *
 * An edit is loaded once the file has been unchanged for two seconds. A file that is empty or lacks
 * its last newline may be half written, and a cut prefix would widen a token. So only SIGHUP loads
 * such a file. Until then, as after any failed load, the tokens are marked as outdated (tokens.h).
 *
 * The path is polled, which also follows a replaced file, directory or symbolic link.
 *
 * Thread: main. The thread `tokens` polls, since the file may be on a mount that hangs.
 */
#ifndef RAFTFS_HTTP_TOKEN_FILE_H
#define RAFTFS_HTTP_TOKEN_FILE_H

/* The first load. Both strings outlive the program's threads. False after a message. */
[[nodiscard]] bool token_file_open(const char *path, const char *mount);

/* Starts the thread, which runs until the process exits. */
void token_file_follow(void);

/* For SIGHUP: loads the file as it is now. */
void token_file_reload(void);

#endif
