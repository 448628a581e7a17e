/* SPDX-License-Identifier: MIT */
/*
 * status_file.h - reads .status, once or again and again.
 *
 * A mount computes it at each read, and reports changes by POLLPRI. A -nomount node has an ordinary
 * file in its data directory, which it replaces; that counts only while its daemon is alive.
 */
#ifndef RAFTFS_CTL_STATUS_FILE_H
#define RAFTFS_CTL_STATUS_FILE_H

#include "access/facts.h"
#include "ctl/ctl.h"

/* Large: make it static, and leave it zero. It stays open until the exit. */
struct status_file {
    const struct ctl *ctl;
    bool is_open;
    int fd;
    struct facts facts;
};

/* Fills in `facts`, or prints why not. Returns an exit status. */
int status_file_read(const struct ctl *ctl, struct status_file *file);

/* After a read: waits until it may have changed, or for that long (negative: no limit). */
void status_file_await(const struct status_file *file, int at_most_ms);

/* Reads .status, or another file of its format, and prints nothing. 0 or an errno. */
int status_file_load(const struct ctl *ctl, const char *name, struct facts *facts);

/*
 * Whether `health_condition:` is one of `names` (daemon/health_conditions.h), which spaces
 * separate. 0.9.0 has no such line: its `health:` then begins with `old_text`.
 */
[[nodiscard]] bool status_file_has_condition(const struct facts *facts, const char *names,
                                             const char *old_text);

/* Reads it once. NULL unless the mount is a client's; valid until the next call. */
const struct facts *status_file_of_client(const struct ctl *ctl);

/*
 * After a failure that a member has only without a quorum. A client may have lost its key or its
 * session instead, so its health is printed. Returns the exit status.
 */
int status_file_explain_outage(const struct ctl *ctl);

#endif
