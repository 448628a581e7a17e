/* SPDX-License-Identifier: MIT */
/* listings.h - what a CALL_LIST has returned. */
#ifndef RAFTFS_MOUNT_SIM_LISTINGS_H
#define RAFTFS_MOUNT_SIM_LISTINGS_H

#include "schedule/history.h"

/* How often it has this name. */
int listing_count(const struct call *listing, const char *name);

#endif
