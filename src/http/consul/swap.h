/* SPDX-License-Identifier: MIT */
/*
 * swap.h - recognizes the swap files of vim and nano, which reads of a prefix leave out.
 *
 * Programs that parse every value beneath their prefix would fail while a key is open in an editor.
 * A key may have such a name too, so the content decides: it must begin with the editor's magic.
 * Such a file is no key, so a PUT or a GET of it is refused.
 *
 * Thread: a call's (mount.h).
 */
#ifndef RAFTFS_HTTP_CONSUL_SWAP_H
#define RAFTFS_HTTP_CONSUL_SWAP_H

#include <stddef.h>

/* Whether the last component is .NAME.sw? */
bool swap_has_name(const char *path);

bool swap_has_magic(const char *value, size_t bytes);

/* Reads the file's start in the local replica. 1: it has the magic; 0: it has not; or -errno. */
int swap_read_magic(int root, const char *path);

#endif
