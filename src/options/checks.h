/* SPDX-License-Identifier: MIT */
/* checks.h - the rules between options. */
#ifndef RAFTFS_OPTIONS_CHECKS_H
#define RAFTFS_OPTIONS_CHECKS_H

#include "options/options.h"

/* Once all are parsed. Also completes the advertised address. Returns as options_parse() does. */
int options_check(struct options *o);

#endif
