/* SPDX-License-Identifier: MIT */
/*
 * descriptor_match.h - whether one of a process's descriptors came from a given open(2).
 *
 * /proc shows a descriptor's file and open mode, but not its handle. That settles it unless the
 * file has *lookalikes*, other handles of the same mode: `exec 3<> key`. Then kcmp(2) compares the
 * descriptor with the openers' own. It is not the handle's if the handle's opener has only others,
 * or if a lookalike accounts for it; each accounts for one. What both openers have is the
 * ancestor's.
 *
 * Thread: an inquiry's.
 */
#ifndef RAFTFS_FUSE_REWRITE_DESCRIPTOR_MATCH_H
#define RAFTFS_FUSE_REWRITE_DESCRIPTOR_MATCH_H

#include "fuse/caller/process_table.h"

struct lookalike {
    pid_t opener;    /* process id; 0: unknown */
    bool is_callers; /* the request came through it */
};

/* A handle, as far as /proc can show it. */
struct shared_handle {
    dev_t device;
    uint64_t nodeid;
    uint64_t ino; /* differs for an alias (inode.h); /proc shows either */
    int flags;    /* the access mode and O_APPEND count */
    bool is_kept; /* its opener has closed no descriptor of it */
    pid_t opener; /* process id; 0: unknown */
    size_t lookalike_count;
    struct lookalike *lookalikes;
};

static inline bool descriptor_match_is_file(const struct shared_handle *handle, struct file_id file)
{
    return (file.ino == handle->nodeid || file.ino == handle->ino) &&
           file_id_may_be_on(file, handle->device);
}

/* Whether it has the handle's file and mode. Lookalikes are not considered. */
bool descriptor_match_is_possible(const struct shared_handle *handle, const struct descriptor *d);

/* A table that wants only the handle's file. The caller frees it. */
struct process_table *descriptor_match_table(const struct shared_handle *handle);

/* Whether the process maps the handle's file. */
enum answer descriptor_match_is_mapped(struct process_table *t, const struct shared_handle *handle,
                                       pid_t process);

/* Unknown if none is found, and the process has descriptors that are hidden or out of the range. */
enum answer descriptor_match_find(struct process_table *t, const struct shared_handle *handle,
                                  pid_t thread, enum descriptors_range range);

/*
 * After a close(2) by `thread`: whether the handle still has a descriptor. Yes only with a proof.
 * Here its lookalikes must be all other handles of its access mode.
 */
enum answer descriptor_match_remains(struct process_table *t, const struct shared_handle *handle,
                                     pid_t thread);

#endif
