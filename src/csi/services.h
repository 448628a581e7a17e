/* SPDX-License-Identifier: MIT */
/* services.h - the tables of methods. Each method runs on its call's thread. */
#ifndef RAFTFS_CSI_SERVICES_H
#define RAFTFS_CSI_SERVICES_H

#include "csi/server.h"

extern struct method identity_methods[];
extern struct method controller_methods[];
extern struct method node_methods[];

/* Once, before the first call. The strings must last. */
void identity_set(const char *driver, const char *node, bool fs_group);

#endif
