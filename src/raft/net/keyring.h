/* SPDX-License-Identifier: MIT */
/*
 * keyring.h - the file of -key, as it was read last.
 *
 * It is read at the start and again on SIGHUP. One that cannot be used then changes nothing: the
 * keys that were read before stay. A file that everybody may read is refused, as ssh does with a
 * private key. A node without -key has the one key `none`.
 *
 * The net looks at the version now and then and takes the keys over when that has changed. Any
 * thread.
 */
#ifndef RAFTFS_RAFT_NET_KEYRING_H
#define RAFTFS_RAFT_NET_KEYRING_H

#include "raft/net/keys.h"

struct keyring;

enum { KEYRING_WHY_BYTES = 512, KEYRING_TEXT_BYTES = 512 };

/* Reads the file, or takes `none` if path is NULL. 0, or a negative errno with a line in `why`. */
int keyring_open(struct keyring **out, const char *path, char why[KEYRING_WHY_BYTES]);
void keyring_close(struct keyring *ring);

/* As keyring_open(); without a file there is nothing to read, which is an error too. */
int keyring_reread(struct keyring *ring, char why[KEYRING_WHY_BYTES]);

/* Copies the keys; returns their version, which grows with each change. */
uint64_t keyring_get(struct keyring *ring, struct keys *keys);
uint64_t keyring_version(const struct keyring *ring);

/* Who is let in, in words, and the ids of the keys: this node speaks with the first. */
void keyring_describe(struct keyring *ring, char out[KEYRING_TEXT_BYTES]);

/* NULL: there is no file. */
const char *keyring_path(const struct keyring *ring);

/* The file in which `none` stands, so that others need no key; NULL: there is none such. */
const char *keyring_left_open(struct keyring *ring);

#endif
