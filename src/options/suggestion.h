/* SPDX-License-Identifier: MIT */
/* suggestion.h - what an unknown option may have meant. */
#ifndef RAFTFS_OPTIONS_SUGGESTION_H
#define RAFTFS_OPTIONS_SUGGESTION_H

#include "options/options.h"

/* Says so, and returns OPTIONS_USAGE. `next` is the word after it, or NULL. */
int options_refuse_unknown(const char *word, const char *next);

#endif
