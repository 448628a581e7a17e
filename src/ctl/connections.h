/* SPDX-License-Identifier: MIT */
/* connections.h - the clients of the mount's member (.raft/connections), for `client list`. */
#ifndef RAFTFS_CTL_CONNECTIONS_H
#define RAFTFS_CTL_CONNECTIONS_H

#include "ctl/ctl.h"

/* Those of one credential: indented lines, or the JSON member "connections". Reads the file once.
 */
void connections_print(const struct ctl *ctl, const char *credential);

#endif
