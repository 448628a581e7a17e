/* SPDX-License-Identifier: MIT */
/*
 * status_file.h - reads .status, once or again and again.
 *
 * A mount computes it at each read, and reports changes by POLLPRI. A -nomount node has an ordinary
 * file in its data directory, which it replaces; that counts only while its daemon is alive.
 */
#ifndef RAFTFS_CTL_STATUS_FILE_H
#define RAFTFS_CTL_STATUS_FILE_H

#include "ctl/ctl.h"
#include "ctl/facts.h"

/* Large: make it static. Set `ctl`, and leave the rest zero. It stays open until the exit. */
struct status_file {
    const struct ctl *ctl;
    bool is_open;
    int fd;
    struct facts facts;
};

/* Fills in `facts`, or prints why not. Returns an exit status. */
int status_file_read(struct status_file *file);

/* After a read: waits until it may have changed, or for that long (negative: no limit). */
void status_file_await(const struct status_file *file, int at_most_ms);

#endif
