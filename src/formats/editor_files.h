/* SPDX-License-Identifier: MIT */
/*
 * editor_files.h - the swap, backup and autosave files that editors put beside the file NAME.
 *
 *     vim     .NAME.swp to .NAME.swa, .NAME.un~, NAME~; no second dot if NAME starts with one
 *     nano    .NAME.swp, NAME~, NAME.save, NAME.save.1
 *     Emacs   #NAME#, NAME~, NAME.~1~
 *     Kate    .NAME.kate-swp
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_FORMATS_EDITOR_FILES_H
#define RAFTFS_FORMATS_EDITOR_FILES_H

#include <fnmatch.h>
#include <string.h>

/* Whether `other` is such a file of `path`. Both are as "/a/b"; the root is "". */
static inline bool editor_file_is_of(const char *other, const char *path)
{
    static const struct {
        const char *prefix;
        const char *suffix; /* a pattern */
    } forms[] = {{".", ".sw[a-px]"}, {".", ".swpx"}, {".", ".un~"}, {".", ".kate-swp"},
                 {"", "~"},          {"", ".~*~"},   {"", ".save"}, {"", ".save.[0-9]*"},
                 {"#", "#"}};
    const char *name = strrchr(path, '/');
    if (!name++ || strncmp(other, path, (size_t)(name - path)) != 0)
        return false;
    other += name - path;
    size_t bytes = strlen(name);
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        size_t most = strlen(forms[i].prefix), least = *forms[i].prefix == *name ? 0 : most;
        for (size_t at = least; at <= most; at++)
            if (strncmp(other, forms[i].prefix, at) == 0 && strncmp(other + at, name, bytes) == 0 &&
                fnmatch(forms[i].suffix, other + at + bytes, FNM_PATHNAME) == 0)
                return true;
    }
    return false;
}

/*
 * Whether an editor keeps this file only while another is open. Emacs's lock is .#NAME, but two
 * such names hold Consul's keys (http/consul/scope.h).
 */
static inline bool editor_file_is_swap(const char *path)
{
    static const char *const patterns[] = {".*.sw[a-px]", ".*.swpx", ".*.un~",
                                           ".*.kate-swp", ".#*",     "#*#"};
    const char *name = strrchr(path, '/');
    if (!name || strcmp(name, "/.#value") == 0 || strcmp(name, "/.#folder") == 0)
        return false;
    for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++)
        if (fnmatch(patterns[i], name + 1, 0) == 0)
            return true;
    return false;
}

#endif
