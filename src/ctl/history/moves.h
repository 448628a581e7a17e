/* SPDX-License-Identifier: MIT */
/*
 * moves.h - finds the renames that explain a part of the difference from an earlier state.
 *
 * It takes a rename to a new name, both ends of which are in that state, if that is the only change
 * since then at or below either end. All that was below its source is now below its target.
 */
#ifndef RAFTFS_CTL_MOVES_H
#define RAFTFS_CTL_MOVES_H

#include "ctl/history/history.h"

/*
 * Sets past_entry.moved_to and .moved_from of their ends. If there are any, *lines is the number of
 * the log's lines since then. Returns an exit status.
 */
[[nodiscard]] int moves_mark(const struct history_path *h, struct past *past, size_t *lines);

#endif
