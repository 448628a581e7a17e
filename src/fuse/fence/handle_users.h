/* SPDX-License-Identifier: MIT */
/*
 * handle_users.h - which processes of a scan (process_scan.h) use a handle, and what follows.
 *
 * A scan shows that a process has a file, but not through which handle. A handle's *users* are its
 * opener, and the processes that have its file and may have inherited or received it. A fenced
 * process has done neither if the opens of fenced processes explain all their open files.
 *
 * Whether a user has lost a lock is unknown if the daemon cannot see its descriptors. A daemon
 * without root sees no other user's. There the handles of a lost lock's own user are unknown if its
 * holders may have left the opener's family, and those of all users if root was that opener and has
 * exited. Other handles have nothing to do with the loss.
 *
 * Thread: the loop's. It reads only its arguments.
 */
#ifndef RAFTFS_FUSE_FENCE_HANDLE_USERS_H
#define RAFTFS_FUSE_FENCE_HANDLE_USERS_H

#include "base/list.h"
#include "fuse/fence/process_scan.h"

/* Of a process, or the worst among a handle's users. */
enum standing { STRANGER, SUSPECT, FENCED };

struct handle_users {
    const struct process_scan *scan;
    struct array suspects;     /* of indexes into the scan */
    struct array hidden_users; /* of uid_t: those whose hidden processes may be holders */
    bool has_missing_holder;   /* a lost handle is open, and any process may have it */
    bool has_unlisted_holder;  /* /proc does not list its opener, as with hidepid= */
};

/* `lost`: the mount's lost handles. */
struct handle_users handle_users_begin(const struct process_scan *scan, const struct list *lost);
void handle_users_end(struct handle_users *u);

/* `p` may be NULL. */
enum standing standing_of(const struct scanned_process *p);

/* With `for_pages`, a mapping counts too, and one that a process may have without showing it. */
enum standing handle_users_worst(const struct handle_users *u, const struct handle *h,
                                 bool for_pages);

/* Whether a fenced process has the handle, or for one with O_RDWR a mapping through it. */
enum answer handle_users_are_fenced(const struct handle_users *u, const struct handle *h);

/* Whether its opener has exited, and no stranger has its file. */
bool handle_users_is_abandoned(const struct handle_users *u, const struct handle *h);

/*
 * Whether the process has a descriptor of the handle, and so shares its flock(2) lock. Unknown for
 * an opener whose descriptors are hidden.
 */
enum answer handle_users_has_descriptor(const struct process_scan *scan,
                                        const struct scanned_process *p, const struct handle *h);

#endif
