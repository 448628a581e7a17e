/* SPDX-License-Identifier: MIT */
/*
 * process_scan.h - a list of all processes: which are fenced (fence.h), and which files they have.
 *
 * FUSE names only the thread that opened a file. That may have exited, or have left the file to a
 * daemon, a worker or the other end of a socket. So a scan reads the descriptors of all processes,
 * and then the mappings of some (scan_passes.h).
 *
 * A process has lost a lock if it has a lost descriptor, or has opened one. It is fenced, with its
 * descendants (lineage.h). An opener that has left its lock to another process, as a supervisor
 * does, is not if it has no mapping either. It and its descendants are still suspects
 * (resend_rules.h): their waiting changes may be older than its close(2).
 *
 * Thread: one at a time; an inquiry's for reading. It reads only its arguments.
 */
#ifndef RAFTFS_FUSE_FENCE_PROCESS_SCAN_H
#define RAFTFS_FUSE_FENCE_PROCESS_SCAN_H

#include "fuse/fence/lost_descriptors.h"

struct handle;

enum { SCAN_MAPPED = -1 };

/* A descriptor or mapping of a wanted file. */
struct scanned_file {
    uint64_t ino;
    int access;       /* or SCAN_MAPPED */
    bool is_distinct; /* the one descriptor that counts for an open file of fenced processes */
};

struct scanned_process {
    pid_t id;
    pid_t parent;
    pid_t session;
    uid_t user;
    uint64_t lost_ino; /* one of the files whose locks it has lost; or 0 */
    bool is_fenced;
    bool is_suspect;
    bool was_fenced;    /* in the first pass; it stays a suspect */
    bool may_have_left; /* an opener of lost handles, which only other processes show */
    bool is_zombie;
    bool is_exiting;     /* its descriptors are gone from /proc, but may not be closed yet */
    bool is_hidden;      /* /proc does not show its descriptors */
    bool is_blocked;     /* likewise, but only because reading them has blocked */
    bool shows_mappings; /* they are among its files; an exiting process shows none */
    size_t first_file;
    size_t file_count;
};

struct process_scan {
    bool is_known; /* otherwise it is empty: /proc could not be read */
    bool shows_all_mappings;
    const struct scanned_process *processes; /* by id */
    size_t count;
    const struct scanned_file *files;
    struct process_table *threads; /* asked only what never blocks */
};

/* ---- Questions ---- */

/* NULL if the thread has exited, or /proc has not listed its process. */
const struct scanned_process *process_scan_find(const struct process_scan *scan, pid_t thread);

/* As the scan has seen it, even if it has exited since. NULL: it was not listed. */
const struct scanned_process *process_scan_parent(const struct process_scan *scan,
                                                  const struct scanned_process *p);

/* By its parents alone. */
bool process_scan_descends(const struct process_scan *scan, const struct scanned_process *p,
                           pid_t ancestor);

/*
 * Whether `matches` holds for an ancestor, or for the leader of its or an ancestor's session. Also
 * true if it has too many ancestors to tell.
 */
bool process_scan_has_ancestor(const struct process_scan *scan, const struct scanned_process *p,
                               bool (*matches)(const struct scanned_process *p, const void *ctx),
                               const void *ctx);

/* Whether it has the handle's file open in the same mode; with `or_mapped`, or has it mapped. */
bool process_scan_has_file(const struct process_scan *scan, const struct scanned_process *p,
                           const struct handle *handle, bool or_mapped);

/* The fenced processes have descriptors of at least so many handles with that file and mode. */
size_t process_scan_count_fenced(const struct process_scan *scan, const struct handle *handle);

/* Whether a holder has been seen with this lost handle, and not only with another of its file. */
bool process_scan_accounts_for(const struct process_scan *scan, const struct handle *lost);

/* ---- Reading ---- */

/* What a scan is a view of. */
struct scan_arrays {
    struct array processes;
    struct array files;
};

struct process_scan process_scan_view(const struct scan_arrays *arrays,
                                      struct process_table *threads);

struct scan_reader {
    struct file_filter wanted; /* the search's table must want these files too */
    _Atomic(pid_t) reading;    /* that process; or 0 */
    struct scan_arrays found;  /* the reader's user frees them */
};

/* False if the processes cannot be listed. */
bool process_scan_read_descriptors(struct scan_reader *r, struct holder_search *s);

/*
 * Then: leaves `is_exiting` only to those that are stuck, perhaps behind this scan. One that is
 * runnable is not, and gets longer. A completed exit has sent the FLUSH of each descriptor, which
 * tells whether it was a holder. Linux would skip that after a failed writeback, but it never hears
 * of one (file/writeback_errors.h).
 */
void process_scan_await_exits(struct scan_reader *r);

/* Copies `first`, and adds the mappings of its suspects or of all. */
void process_scan_read_mappings(struct scan_reader *r, struct holder_search *s,
                                const struct scan_arrays *first, bool of_all);

#endif
