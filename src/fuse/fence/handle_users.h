/* SPDX-License-Identifier: MIT */
/*
 * handle_users.h - whether a scan (process_scan.h) shows a handle with a fenced process or a
 * suspect.
 *
 * The processes that *have* a handle are its opener, and those that show its file but have not
 * opened that themselves. The survey of a loss (fenced_handles.h) and later ones
 * (passed_descriptors.h) ask.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FENCE_HANDLE_USERS_H
#define RAFTFS_FUSE_FENCE_HANDLE_USERS_H

#include "base/array.h"
#include "fuse/fence/process_scan.h"

/* Of a process, or the worst of those that have a handle. */
enum standing { STRANGER, SUSPECT, FENCED };

struct survey {
    struct mount *mount;
    const struct process_scan *scan;
    struct array suspects;   /* of indexes into the scan */
    bool has_unseen_holder;  /* in another PID namespace */
    bool has_missing_holder; /* a lost handle is open, and any process may have it */
    bool has_closed_sessions;
};

/* For a survey's `suspects`. The caller frees it. */
struct array handle_users_list_suspects(const struct process_scan *scan);

/* `p` may be NULL. */
enum standing standing_of(const struct scanned_process *p);

/* With `for_pages`, a mapping counts too. */
enum standing handle_users_worst(const struct survey *s, const struct handle *h, bool for_pages);

/* Whether its opener has exited. */
bool handle_users_is_orphaned(const struct survey *s, const struct handle *h);

/* Whether a stranger has the file, and none of those is an ancestor of `heir`, if there is one. */
bool handle_users_is_shown_by_stranger(const struct survey *s, const struct handle *h,
                                       const struct scanned_process *heir);

#endif
