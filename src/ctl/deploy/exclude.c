/* SPDX-License-Identifier: MIT */
/* Tracks every offset in the path that the pattern can have reached, so nothing backtracks. */
#include "ctl/deploy/exclude.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"

/* The length of the part of a glob that matches one byte; 0: it is malformed. */
static size_t element_bytes(const char *glob)
{
    if (*glob == '\\')
        return glob[1] ? 2 : 0;
    if (*glob != '[')
        return 1;
    const char *at = glob + 1 + (glob[1] == '!' || glob[1] == '^');
    for (at += *at == ']'; *at && *at != ']'; at++) {
        const char *class_end = at[0] == '[' && at[1] == ':' ? strstr(at + 2, ":]") : NULL;
        if (class_end)
            at = class_end + 1;
        else if (*at == '\\' && at[1])
            at++;
    }
    return *at ? (size_t)(at + 1 - glob) : 0;
}

static bool element_matches(const char *element, char byte)
{
    const char text[] = {byte, '\0'};
    return fnmatch(element, text, FNM_PATHNAME) == 0;
}

static bool glob_matches(char *glob, const char *text, bool anchored)
{
    size_t bytes = strlen(text);
    bool *reached = memory_alloc(bytes + 1);
    bool literal = !strpbrk(glob, "*?["); /* then a backslash is no escape */
    for (size_t i = 0; i <= bytes; i++)
        reached[i] = i == 0 || (!anchored && i < bytes && text[i - 1] == '/');
    for (size_t step = 1; *glob && step; glob += step) {
        size_t stars = strspn(glob, "*");
        step = stars ? stars : literal ? 1 : element_bytes(glob);
        for (size_t i = 0; stars && i < bytes; i++)
            reached[i + 1] |= reached[i] && (stars > 1 || text[i] != '/');
        if (stars)
            continue;
        char next = glob[step];
        glob[step] = '\0';
        for (size_t i = bytes; i > 0; i--)
            reached[i] = reached[i - 1] &&
                         (literal ? *glob == text[i - 1] : element_matches(glob, text[i - 1]));
        reached[0] = false;
        glob[step] = next;
    }
    bool matches = !*glob && reached[bytes];
    memory_free(reached);
    return matches;
}

static bool pattern_matches(const char *pattern, const char *path, bool is_dir)
{
    size_t bytes = strlen(pattern), text_bytes = strlen(path) + sizeof("//");
    bool only_dirs = bytes > 1 && pattern[bytes - 1] == '/', anchored = *pattern == '/';
    if (bytes == 0 || (only_dirs && !is_dir))
        return false;
    char *glob = memory_strdup(pattern), *text = memory_alloc(text_bytes);
    bytes -= only_dirs;
    glob[bytes] = '\0';
    bool takes_dir = is_dir && bytes >= 3 && strcmp(glob + bytes - 3, "***") == 0;
    snprintf(text, text_bytes, "%s%s%s", strncmp(glob, "**", 2) == 0 ? "/" : "", path,
             takes_dir ? "/" : "");
    bool matches = glob_matches(glob + anchored, text, anchored);
    memory_free(glob);
    memory_free(text);
    return matches;
}

bool exclude_matches(const char *const *patterns, const char *path, bool is_dir)
{
    enum { UNDECIDED, INCLUDED, EXCLUDED } verdict = UNDECIDED;
    for (; patterns && *patterns; patterns++) {
        const char *pattern = *patterns;
        bool includes = strncmp(pattern, "+ ", 2) == 0;
        if (strcmp(pattern, "!") == 0) {
            verdict = UNDECIDED;
            continue;
        }
        if (includes || strncmp(pattern, "- ", 2) == 0)
            pattern += 2;
        if (verdict == UNDECIDED && pattern_matches(pattern, path, is_dir))
            verdict = includes ? INCLUDED : EXCLUDED;
    }
    return verdict == EXCLUDED;
}

bool exclude_covers(const char *const *patterns, const char *path, bool is_dir)
{
    if (!patterns || !*path)
        return false;
    char *dir = memory_strdup(path);
    bool covers = exclude_matches(patterns, path, is_dir);
    for (char *slash; !covers && (slash = strrchr(dir, '/'));) {
        *slash = '\0';
        covers = exclude_matches(patterns, dir, true);
    }
    memory_free(dir);
    return covers;
}
