/* SPDX-License-Identifier: MIT */
/*
 * connections.h - the connected clients of all members (.raft/connections), for `client list`.
 *
 * The file is read once, and sorted, so that 10,000 credentials do not each scan it. A client is
 * shown as not connected only if every member has answered.
 */
#ifndef RAFTFS_CTL_CONNECTIONS_H
#define RAFTFS_CTL_CONNECTIONS_H

#include "ctl/ctl.h"

/* Returns an exit status, and has reported a failure. */
int connections_load(const struct ctl *ctl);

/* Those of one credential: indented lines, or "connections" and "unknown_members" in JSON. */
void connections_print(const struct ctl *ctl, const char *credential);

/* Names the members that did not answer, on standard error. */
void connections_warn(void);

#endif
