/* SPDX-License-Identifier: MIT */
/*
 * words.h - the words of one line of a script, and the values that they stand for.
 *
 * Blanks separate words. Between double quotes they do not, and \n and \ooo are escapes there.
 * Each function that returns false has said why in the line's `error`.
 */
#ifndef RAFTFS_MOUNT_SIM_WORDS_H
#define RAFTFS_MOUNT_SIM_WORDS_H

#include <stddef.h>
#include <stdint.h>

enum { WORDS_ERROR_BYTES = 400 };

struct words {
    char *rest; /* is changed in place, and must outlive the words that were taken */
    char error[WORDS_ERROR_BYTES];
};

struct word {
    const char *text; /* a NUL follows it */
    size_t bytes;
    bool was_quoted;
};

/* Sets the error, and returns false. */
bool words_refuse(struct words *line, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

bool words_are_left(struct words *line);

/* Whether the next word is this one, without quotes. words_skip() then also takes it. */
bool words_begin_with(struct words *line, const char *word);
bool words_skip(struct words *line, const char *word);

/* `what` names the value in an error. */
bool words_take(struct words *line, const char *what, struct word *out);
bool words_take_number(struct words *line, const char *what, int64_t *out); /* 12, 0644, -1 */
bool words_take_duration(struct words *line, int64_t *us);                  /* 250us, 30ms, 2s */
bool words_take_constants(struct words *line, int64_t *out);                /* O_WRONLY|O_TRUNC */
bool words_take_node(struct words *line, int node_count, int *out);         /* n1 gives 0 */
const char *words_take_rest(struct words *line);

/* Refuses further words. */
bool words_end(struct words *line);

/* The bytes as a word in quotes, cut short if they are many. Valid until the next call. */
const char *words_quote(const char *data, size_t bytes);

#endif
