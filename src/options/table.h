/* SPDX-License-Identifier: MIT */
/*
 * table.h - every option but -f and those of FUSE, a row each. To add one, give it a row, a parser
 * in values.c, and lines in usage.c and raftfs(8). The row must say whether the option can change
 * under a mount: the compiler warns of a missing column.
 */
#ifndef RAFTFS_OPTIONS_TABLE_H
#define RAFTFS_OPTIONS_TABLE_H

#include <getopt.h>

#include "options/options.h"

enum option_form {
    FORM_DASH = 1,                  /* -NAME, or -NAME VALUE */
    FORM_O = 2,                     /* -o NAME, or -o NAME=VALUE */
    FORM_BOTH = FORM_DASH | FORM_O, /* fstab has no other place than -o */
};

enum option_users { FOR_ALL, FOR_MEMBERS };

struct option_row {
    const char *name;
    enum option_form form;
    bool has_value;
    enum option_users users;
    int (*set)(struct options *o, const char *value);
    int (*check_change)(const struct options *o, const struct options *old); /* changes.h */
    size_t flag; /* if `set` is NULL: the offset in struct options of the bool that it turns on */
};

/* The row of NAME or NAME=VALUE, if it can be written in that form; or NULL. */
const struct option_row *options_find_row(const char *text, enum option_form form);

/* The rows of FORM_DASH for getopt(3), and the row of what that returns, or NULL. One thread. */
const struct option *options_for_getopt(void);
const struct option_row *options_row_of(int val);

#endif
