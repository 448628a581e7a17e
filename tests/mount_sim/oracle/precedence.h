/* SPDX-License-Identifier: MIT */
/* precedence.h - which actions the contract puts before which. */
#ifndef RAFTFS_MOUNT_SIM_PRECEDENCE_H
#define RAFTFS_MOUNT_SIM_PRECEDENCE_H

#include "oracle/model.h"

/* Whether `first`, if it happens at all, does so before `second`. */
bool precedes(const struct model *model, const struct action *first, const struct action *second);

/* The same, provided that their uses have bound the same file. `first` is not optional. */
bool precedes_in_one_file(const struct model *model, const struct action *first,
                          const struct action *second);

#endif
