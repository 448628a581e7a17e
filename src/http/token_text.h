/* SPDX-License-Identifier: MIT */
/*
 * token_text.h - a token file as an editor has saved it, turned into UTF-8 with LF line ends.
 *
 * It takes a byte order mark, UTF-16 with that mark, and a file whose lines all end in CR alone.
 * Pure; any thread.
 */
#ifndef RAFTFS_HTTP_TOKEN_TEXT_H
#define RAFTFS_HTTP_TOKEN_TEXT_H

#include "base/array.h"

/* For array_free(). UTF-16 that cannot be decoded ends in a NUL byte, which no line may have. */
struct array token_text_normalize(const char *text, size_t bytes);

#endif
