/* SPDX-License-Identifier: MIT */
/*
 * changes.h - which options a reread (daemon/successor.h) may change: the rules that table.c names.
 *
 * An option changes *freely* if the successor acts on it as at an ordinary start, and neither the
 * kernel nor the handover holds anything that depends on its old value.
 *
 * `o` has the new options as parsed, and `old` those in effect. Each rule returns as
 * options_parse() does.
 */
#ifndef RAFTFS_OPTIONS_CHANGES_H
#define RAFTFS_OPTIONS_CHANGES_H

#include "options/options.h"

typedef int change_rule(const struct options *o, const struct options *old);

change_rule change_freely;

/* Of an option that runs no node. A reread refuses it at once, before it has any effect. */
change_rule change_never;

change_rule change_id, change_data, change_nomount, change_protect, change_peers, change_key,
    change_consistency, change_linger;

/* Of what no row parses: the mount point, the options of FUSE, and -f. */
change_rule change_others;

#endif
