/* SPDX-License-Identifier: MIT */
/*
 * key.h - keys as they come from outside, and as they are shown.
 *
 * A key is a path relative to the root of the mount, without a leading or trailing slash; the root
 * is "". It has no empty, `.` or `..` component, and does not begin with the name of a special
 * file. Pure; any thread.
 */
#ifndef RAFTFS_HTTP_KEY_H
#define RAFTFS_HTTP_KEY_H

#include <limits.h>
#include <stddef.h>

enum { KEY_BYTES = PATH_MAX };

/* Copies a path, which may end in a slash, to `key`. Returns NULL, or why it is not a key. */
const char *key_from_path(const char *path, size_t bytes, char key[KEY_BYTES]);

/* The same for a percent-encoded path. */
const char *key_from_url(const char *url, char key[KEY_BYTES]);

/* Decodes %XX into at most `capacity` bytes, and adds no NUL. Returns NULL, or why it cannot. */
const char *key_percent_decode(const char *url, char *out, size_t capacity, size_t *bytes);

/* Whether the key is the prefix or beneath it, by whole components. */
bool key_is_within(const char *key, const char *prefix);

/* Whether these bytes are UTF-8 without a NUL. */
bool key_is_text(const char *data, size_t bytes);

/*
 * Any bytes as valid UTF-8 that escape_decode() turns back into them. Backslashes, control
 * characters, characters that reorder text and invalid bytes become \ooo. The caller frees it.
 */
char *key_to_text(const char *data, size_t bytes);

#endif
