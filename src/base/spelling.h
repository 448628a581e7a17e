/* SPDX-License-Identifier: MIT */
/* spelling.h - which known word a misspelled command or option may have meant. Pure. */
#ifndef RAFTFS_BASE_SPELLING_H
#define RAFTFS_BASE_SPELLING_H

#include <getopt.h>
#include <stddef.h>

/* The nearest of the words, in any case; NULL if none is near. The first wins a tie. */
const char *spelling_nearest(const char *typed, const char *const *words, size_t count);

enum { SPELLING_NAME_BYTES = 32 };

/* The name in an option as it was typed: without leading dashes or =VALUE, and with - for _. */
void spelling_option_name(const char *word, char name[SPELLING_NAME_BYTES]);

/* The nearest to that name in a table for getopt_long(3), or NULL. */
const struct option *spelling_nearest_option(const char *name, const struct option *options);

#endif
