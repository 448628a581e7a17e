/* SPDX-License-Identifier: MIT */
/*
 * keyed.h - records the key file with which a data directory has last run.
 *
 * A node whose -key was dropped by mistake must not change to the default key, and --recover
 * needs the key to ask the other members. DIR/keyed holds the path of the key file, never a key. It
 * is not part of DIR/identity, whose format earlier releases must read.
 *
 * Any thread that may wait for the disk.
 */
#ifndef RAFTFS_NODE_IDENTITY_KEYED_H
#define RAFTFS_NODE_IDENTITY_KEYED_H

#include <limits.h>

#include "raft/net/keyring.h"

/* Writes DIR/keyed if the keys are from a file. A failure is logged. */
void keyed_record(const char *data_dir, struct keyring *keyring);

/* The key file that the directory last ran with, "" if unreadable; false: there is no record. */
bool keyed_lookup(const char *data_dir, char key_file[PATH_MAX]);

#endif
