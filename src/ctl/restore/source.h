/* SPDX-License-Identifier: MIT */
/*
 * source.h - the file that restore's SOURCE means.
 *
 * A snapshot is read from the data directory like a backup, and not through the mount. So the check
 * and the reader are the same, and even a node with a low disk cannot take it away half way. Its
 * directory in the mount is held open too, which keeps its name valid for another run.
 */
#ifndef RAFTFS_CTL_RESTORE_SOURCE_H
#define RAFTFS_CTL_RESTORE_SOURCE_H

#include "ctl/ctl.h"

#define SOURCE_NOW "now"

struct source {
    char file[2 * CTL_PATH_BYTES];
    char snapshot[sizeof("2026-12-18T09:00:00Z")]; /* its name; "" for a backup or a dry run */
    int held;                                      /* its directory, or -1 */
    int locked;        /* its file, or -1: the node then does not delete it for its space */
    bool is_temporary; /* a dry run's, which source_close() deletes */
};

/* For `now` it takes a snapshot. Returns an exit status, and has reported a failure. */
int source_open(const struct ctl *ctl, const char *argument, struct source *source);
void source_close(struct source *source); /* also after a failure */

#endif
