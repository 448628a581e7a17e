/* SPDX-License-Identifier: MIT */
/*
 * keyring.h - the keys that were last loaded from the key file.
 *
 * The file is read at startup and on SIGHUP. If a reload fails, the previous keys stay in use. A
 * world-readable file is refused, as ssh refuses such a private key. Only --restore and
 * --recover may have no file, and then have the single key `none`.
 *
 * The net polls the version, and copies the keys when it has changed. Any thread.
 */
#ifndef RAFTFS_RAFT_NET_KEYRING_H
#define RAFTFS_RAFT_NET_KEYRING_H

#include "raft/net/keys.h"

struct keyring;

enum { KEYRING_WHY_BYTES = 512, KEYRING_TEXT_BYTES = 512 };

/* Reads the file, or takes `none` if path is NULL. 0, or a negative errno with a line in `why`. */
int keyring_open(struct keyring **out, const char *path, char why[KEYRING_WHY_BYTES]);
void keyring_close(struct keyring *ring);

/* As keyring_open(), of a ring that has a file. */
int keyring_reread(struct keyring *ring, char why[KEYRING_WHY_BYTES]);

/*
 * Whether the file still gives the keys in use: 0; -ESTALE if it has others; or why it would be
 * refused. Not 0: a line in `why`. A pipe is not read again, and passes.
 */
int keyring_check(struct keyring *ring, char why[KEYRING_WHY_BYTES]);

/* Copies the keys; returns their version, which grows with each change. */
uint64_t keyring_get(struct keyring *ring, struct keys *keys);
uint64_t keyring_version(const struct keyring *ring);

/* Describes which peers are admitted, and lists the key IDs; this node dials with the first. */
void keyring_describe(struct keyring *ring, char out[KEYRING_TEXT_BYTES]);

/* NULL: there is no file. */
const char *keyring_path(const struct keyring *ring);

/* Whether the file begins as those of `raftfsctl client add` do. */
bool keyring_is_of_client(const struct keyring *ring);

/* The key file's path if it contains `none`, which admits peers without a key; else NULL. */
const char *keyring_left_open(struct keyring *ring);

#endif
