/* SPDX-License-Identifier: MIT */
/*
 * table.h - every option but those of FUSE, a row each.
 *
 * Parsing (kinds.h), the default, --help (usage.h), the answer to a misspelling (suggestion.h) and
 * what a reread may change (changes.h) all follow from the row. CONTRIBUTING.md has the recipe.
 */
#ifndef RAFTFS_OPTIONS_TABLE_H
#define RAFTFS_OPTIONS_TABLE_H

#include <getopt.h>

#include "options/changes.h"
#include "options/options.h"

enum option_form {
    FORM_NONE = 0,                  /* it is parsed elsewhere, and here only for its help */
    FORM_DASH = 1,                  /* -NAME, or -NAME VALUE */
    FORM_O = 2,                     /* -o NAME, or -o NAME=VALUE */
    FORM_BOTH = FORM_DASH | FORM_O, /* fstab has no other place than -o */
};

enum option_users { FOR_ALL, FOR_MEMBERS };

/* What the field gets. */
enum option_kind {
    KIND_CUSTOM,      /* `set` does all */
    KIND_FLAG,        /* true */
    KIND_TEXT,        /* a pointer to the value */
    KIND_CHOICE,      /* the value's index in `words` */
    KIND_NUMBER,      /* a decimal number */
    KIND_SIZE,        /* bytes (base/size.h) */
    KIND_DURATION_MS, /* base/duration.h */
    KIND_DURATION_S,
};

/* Which values of a size or a duration store 0, although that is below its range. */
enum option_off { OFF_NEVER, OFF_BY_WORD, OFF_BY_WORD_OR_ZERO };

/* A member of struct options. */
struct option_field {
    size_t offset, bytes;
};

constexpr size_t OPTION_WORDS = 4;

struct option_row {
    const char *name;
    enum option_form form;
    enum option_users users;
    change_rule *check_change;

    enum option_kind kind;
    int (*set)(struct options *o, const char *value); /* values.h */
    struct option_field field;
    struct option_field given; /* a bool that says whether it was; optional */
    const char *words[OPTION_WORDS];
    uint64_t least, most, initial; /* in the field's unit */
    enum option_off off;
    const char *advice; /* what to give instead of a number, size or duration that is refused */

    const char *operand; /* its value in the help; NULL: it takes none */
    const char *help;    /* with its line breaks */
};

/* In the order of the help, and ended by a row without a name. */
extern const struct option_row option_rows[];

/* The row of NAME or NAME=VALUE, if it can be written in that form; or NULL. */
const struct option_row *options_find_row(const char *text, enum option_form form);

/* The rows of FORM_DASH for getopt(3), and the row of what that returns, or NULL. One thread. */
const struct option *options_for_getopt(void);
const struct option_row *options_row_of(int val);

#endif
