/* SPDX-License-Identifier: MIT */
#include "ctl/suggestion.h"

#include <ctype.h>
#include <stdbool.h>
#include <string.h>

enum { LONGEST_NAME = 16 };

static const char list[] = "use ls on the mount, or raftfsctl get --prefix PREFIX";
static const char restore[] = "use raftfs --restore FILE -data DIR, which creates a new cluster";

static const struct equivalent {
    const char *name;
    const char *next; /* NULL: any */
    const char *advice;
} equivalents[] = {
    {"ls", NULL, list},
    {"list", NULL, list},
    {"cat", NULL, "use raftfsctl get KEY"},
    {"set", NULL, "use raftfsctl put KEY VALUE"},
    {"kv", NULL, "use raftfsctl get, put or rm"},
    {"del", NULL, "use raftfsctl rm KEY"},
    {"delete", NULL, "use raftfsctl rm KEY"},
    {"remove", NULL, "use raftfsctl rm KEY, or raftfsctl members remove NAME"},
    {"history", NULL, "use raftfsctl log PATH"},
    {"health", NULL, "use raftfsctl status"},
    {"endpoint", NULL, "use raftfsctl status"},
    {"leader", NULL, "raftfsctl status shows the leader, and raftfsctl lead NAME changes it"},
    {"move-leader", NULL, "use raftfsctl lead NAME"},
    {"member", NULL, "use raftfsctl members"},
    {"snapshot", "save", "use raftfsctl backup FILE"},
    {"snapshot", "restore", restore},
    {"restore", NULL, restore},
    {"version", NULL, "use raftfsctl --version"},
};

const char *suggestion_equivalent(const char *name, const char *next)
{
    for (size_t i = 0; i < sizeof(equivalents) / sizeof(equivalents[0]); i++) {
        const struct equivalent *e = &equivalents[i];
        if (strcasecmp(e->name, name) == 0 && (!e->next || (next && !strcasecmp(e->next, next))))
            return e->advice;
    }
    return NULL;
}

static size_t min(size_t a, size_t b)
{
    return a < b ? a : b;
}

static bool same(char typed, char lower)
{
    return tolower((unsigned char)typed) == lower;
}

/* The edit distance, in which swapping two neighbours is one edit. */
static size_t distance(const char *typed, const char *command)
{
    const size_t rows = strnlen(typed, LONGEST_NAME), columns = strnlen(command, LONGEST_NAME);
    size_t d[LONGEST_NAME + 1][LONGEST_NAME + 1] = {{0}};
    for (size_t i = 0; i <= rows; i++) {
        for (size_t j = 0; j <= columns; j++) {
            if (i == 0 || j == 0) {
                d[i][j] = i + j;
                continue;
            }
            d[i][j] = min(min(d[i - 1][j], d[i][j - 1]) + 1,
                          d[i - 1][j - 1] + !same(typed[i - 1], command[j - 1]));
            if (i > 1 && j > 1 && same(typed[i - 1], command[j - 2]) &&
                same(typed[i - 2], command[j - 1]))
                d[i][j] = min(d[i][j], d[i - 2][j - 2] + 1);
        }
    }
    return d[rows][columns];
}

const char *suggestion_nearest(const char *name, const char *const *commands, size_t count)
{
    const char *nearest = NULL;
    size_t least = LONGEST_NAME;
    for (size_t i = 0; i < count; i++) {
        size_t edits = distance(name, commands[i]);
        if (edits < least && 3 * edits <= strlen(commands[i])) { /* two thirds must be right */
            least = edits;
            nearest = commands[i];
        }
    }
    return nearest;
}
