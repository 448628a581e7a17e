/* SPDX-License-Identifier: MIT */
/*
 * keyed.h - records that a data directory has run with a cluster key.
 *
 * A node that is later started without -key admits anyone, which is rarely intended. DIR/keyed
 * holds the path of the key file, never a key. It is written when the node requires a key, and only
 * the operator removes it. It is not part of DIR/identity, whose format earlier releases must read.
 *
 * Any thread that may wait for the disk.
 */
#ifndef RAFTFS_NODE_IDENTITY_KEYED_H
#define RAFTFS_NODE_IDENTITY_KEYED_H

#include <limits.h>

#include "raft/net/keyring.h"

/* Writes DIR/keyed if these keys exclude nodes without one. A failure is logged. */
void keyed_record(const char *data_dir, struct keyring *keyring);

/* The key file that the directory last ran with, "" if unreadable; false: there is no record. */
bool keyed_lookup(const char *data_dir, char key_file[PATH_MAX]);

#endif
