/* SPDX-License-Identifier: MIT */
/* base64.h - RFC 4648's standard alphabet, with padding. Pure; any thread. */
#ifndef RAFTFS_ACCESS_BASE64_H
#define RAFTFS_ACCESS_BASE64_H

#include "base/array.h"

/* Both append to `out`. */
void base64_encode(struct array *out, const void *data, size_t bytes);

/* Skips line breaks, as base64(1) writes them. False: it is not base64. */
bool base64_decode(struct array *out, const char *text, size_t bytes);

#endif
