/* SPDX-License-Identifier: MIT */
/*
 * export.h - `raftfs --read-backup`: serves one subtree of a snapshot or backup on standard input
 * and output. formats/snapshot_files.h has the protocol.
 *
 * It only queries the file where it is. So nothing in it expires, no port or mount exposes it, and
 * a process that is killed leaves nothing behind. The file may be removed meanwhile.
 *
 * The main thread of a process that does nothing else.
 */
#ifndef RAFTFS_STORE_SNAPSHOT_EXPORT_H
#define RAFTFS_STORE_SNAPSHOT_EXPORT_H

#include "store/types.h"

/* Returns at the end of the input. 0, or a negative errno with `why`. */
int export_serve(const char *file, const char *path, char why[STORE_WHY_BYTES]);

#endif
