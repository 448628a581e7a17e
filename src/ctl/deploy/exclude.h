/* SPDX-License-Identifier: MIT */
/*
 * exclude.h - the patterns of --exclude, by the rules of rsync(1).
 *
 * A pattern matches the last names of a path, or with a leading slash the whole path. With a
 * trailing slash it matches only directories. `*`, `?` and `[...]` stop at a slash, and `**` does
 * not; three stars as the last name also match the directory itself. The first pattern that matches
 * decides: one that starts with "+ " includes, and "- " is ignored. "!" drops the earlier ones.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_CTL_EXCLUDE_H
#define RAFTFS_CTL_EXCLUDE_H

/* `patterns` ends with NULL, or is NULL. `path` is like "a/b"; its directories are not tested. */
bool exclude_matches(const char *const *patterns, const char *path, bool is_dir);

/* Whether it matches, or one of its directories does. "" never does. */
bool exclude_covers(const char *const *patterns, const char *path, bool is_dir);

#endif
