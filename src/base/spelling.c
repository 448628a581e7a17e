/* SPDX-License-Identifier: MIT */
#include "base/spelling.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/number.h"

enum { LONGEST_NAME = 16 };

static bool same(char typed, char lower)
{
    return tolower((unsigned char)typed) == lower;
}

/* The edit distance, in which swapping two neighbours is one edit. */
static size_t distance(const char *typed, const char *word)
{
    const size_t rows = strnlen(typed, LONGEST_NAME), columns = strnlen(word, LONGEST_NAME);
    size_t d[LONGEST_NAME + 1][LONGEST_NAME + 1] = {{0}};
    for (size_t i = 0; i <= rows; i++) {
        for (size_t j = 0; j <= columns; j++) {
            if (i == 0 || j == 0) {
                d[i][j] = i + j;
                continue;
            }
            d[i][j] = min_of(min_of(d[i - 1][j], d[i][j - 1]) + 1,
                             d[i - 1][j - 1] + !same(typed[i - 1], word[j - 1]));
            if (i > 1 && j > 1 && same(typed[i - 1], word[j - 2]) &&
                same(typed[i - 2], word[j - 1]))
                d[i][j] = min_of(d[i][j], d[i - 2][j - 2] + 1);
        }
    }
    return d[rows][columns];
}

/* Whether the word is near, and nearer than *least edits, which it then lowers. */
static bool is_nearer(const char *typed, const char *word, size_t *least)
{
    size_t edits = distance(typed, word);
    if (edits >= *least || 3 * edits > strlen(word)) /* two thirds must be right */
        return false;
    *least = edits;
    return true;
}

const char *spelling_nearest(const char *typed, const char *const *words, size_t count)
{
    const char *nearest = NULL;
    size_t least = LONGEST_NAME;
    for (size_t i = 0; i < count; i++)
        if (is_nearer(typed, words[i], &least))
            nearest = words[i];
    return nearest;
}

void spelling_option_name(const char *word, char name[SPELLING_NAME_BYTES])
{
    word += strspn(word, "-");
    snprintf(name, SPELLING_NAME_BYTES, "%.*s", (int)strcspn(word, "="), word);
    for (char *c = name; (c = strchr(c, '_'));)
        *c = '-';
}

const struct option *spelling_nearest_option(const char *name, const struct option *options)
{
    const struct option *nearest = NULL;
    size_t least = LONGEST_NAME;
    for (; options->name; options++)
        if (is_nearer(name, options->name, &least))
            nearest = options;
    return nearest;
}
