/* SPDX-License-Identifier: MIT */
/*
 * env_file.h - splits a text as systemd does an EnvironmentFile= (systemd.exec(5)), but also
 * returns the lines that systemd drops in silence. Pure; any thread.
 */
#ifndef RAFTFS_HOST_ENV_FILE_H
#define RAFTFS_HOST_ENV_FILE_H

#include "base/array.h"

struct env_entry {
    unsigned line;     /* where it begins, from 1 */
    const char *name;  /* what precedes the first '=', valid or not; without one, the whole line */
    const char *value; /* unquoted, and squeezed between its words; NULL: no '=' */
    /* A comment that ends with a backslash precedes it: before version 254, it continues here. */
    bool may_be_comment;
};

/* Start with the text in `at`, and the rest zero. The entries point into it, and it is changed. */
struct env_reader {
    char *at;
    unsigned newlines;
};

/* Skips empty lines and comments. False: the end. */
bool env_file_next(struct env_reader *reader, struct env_entry *entry);

/* Whether it has invalid UTF-8 or a noncharacter, for which systemd refuses the whole file. */
bool env_file_is_refused(const struct env_entry *entry);

/*
 * In place: drops whitespace at both ends, and makes each other run of it one space, except where
 * it is quoted or escaped. So env_file_split() finds the same words.
 */
void env_file_squeeze_between_words(char *text);

/* Appends the words that systemd makes of $NAME on a command line, each with its NUL. */
void env_file_split(const char *value, struct array *words);

#endif
