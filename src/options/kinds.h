/* SPDX-License-Identifier: MIT */
/* kinds.h - parses an option's value as its row says (table.h), and stores it in the row's field.
 */
#ifndef RAFTFS_OPTIONS_KINDS_H
#define RAFTFS_OPTIONS_KINDS_H

#include "options/table.h"

/* `o` is zeroed. */
void options_set_defaults(struct options *o);

/* `value` is NULL if the row has no operand. Returns as options_parse() does. */
[[nodiscard]] int options_set(struct options *o, const struct option_row *row, const char *value);

#endif
