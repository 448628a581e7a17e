/* SPDX-License-Identifier: MIT */
/* setting_file.h - reads a file that an option names: tokens, a certificate or a key. Any thread.
 */
#ifndef RAFTFS_HTTP_SETTING_FILE_H
#define RAFTFS_HTTP_SETTING_FILE_H

#include "base/array.h"

/*
 * Appends the content, and a NUL that is not counted. A secret is refused if other users may read
 * or write it. False after a message; the content is appended only if the mode is the sole fault.
 */
[[nodiscard]] bool setting_file_read(const char *path, bool is_secret, struct array *text);

/* The same, but the message is appended to `why`. */
[[nodiscard]] bool setting_file_try(const char *path, bool is_secret, struct array *text,
                                    struct array *why);

#endif
