/* SPDX-License-Identifier: MIT */
/*
 * process_scan.h - finds all fenced processes (fence.h), and the files of the mount that they have.
 *
 * FUSE names only the thread that opened a file. That may have exited, or have left the file to a
 * daemon, a worker or the other end of a socket. So a *scan* reads the descriptors of all
 * processes. A *holder* has a lost descriptor, or has opened one. It is *fenced*, with its
 * descendants. A *suspect* is fenced, or is in the session of a lock that was closed
 * (resend_rules.h), or descends from a member of that session.
 *
 * Mappings are read in a second pass, because munmap(2) blocks that while it waits for a writeback,
 * which waits for the scan. It covers only the suspects, and all processes if a lost lock was
 * closed or no descriptor accounts for it. The first pass is repeated if a file with a lost lock
 * was opened or closed meanwhile, since lost_descriptors.h counts such handles.
 *
 * Any process can block a read of /proc. A pass that is abandoned for that is repeated *without*
 * that process: its descriptors count as hidden, or its mappings as not shown.
 *
 * An opener that has left its lock to another process, as a supervisor does, is no holder if the
 * second pass finds no mapping either. It and its descendants are still suspects: their waiting
 * changes may be older than its close(2).
 *
 * Thread: the loop's. /proc is read in inquiries.
 */
#ifndef RAFTFS_FUSE_FENCE_PROCESS_SCAN_H
#define RAFTFS_FUSE_FENCE_PROCESS_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct handle;
struct mount;

enum { SCAN_MAPPED = -1 };

/* A descriptor or mapping of a file that has a lock, a deferred change, or an O_RDWR handle. */
struct scanned_file {
    uint64_t ino;
    int access; /* or SCAN_MAPPED */
};

struct scanned_process {
    pid_t id;
    pid_t parent;
    pid_t session;
    uint64_t lost_ino; /* of a holder: one of its lost files; otherwise 0 */
    bool is_fenced;
    bool is_suspect;
    bool was_fenced;    /* in the first pass; it stays a suspect */
    bool may_have_left; /* an opener of lost handles, which only other processes show */
    bool is_zombie;
    bool is_hidden;      /* /proc does not show its descriptors */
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
};

/* `done` runs later, and must not keep the scan. The mount counts as running until then. */
void process_scan_start(struct mount *m,
                        void (*done)(struct mount *m, const struct process_scan *scan));

/* The same with the descriptors and mappings of all open files. */
void process_scan_start_full(struct mount *m,
                             void (*done)(struct mount *m, const struct process_scan *scan));

/* NULL if the thread has exited, or /proc has not listed its process. */
const struct scanned_process *process_scan_find(const struct process_scan *scan, pid_t thread);

/* As the scan has seen it, even if it has exited since. NULL: it was not listed. */
const struct scanned_process *process_scan_parent(const struct process_scan *scan,
                                                  const struct scanned_process *p);

bool process_scan_descends(const struct process_scan *scan, const struct scanned_process *p,
                           pid_t ancestor);

/* Whether it has the handle's file open in the same mode; with `or_mapped`, or has it mapped. */
bool process_scan_has_file(const struct process_scan *scan, const struct scanned_process *p,
                           const struct handle *handle, bool or_mapped);

/* Whether a holder has been seen with this lost handle, and not only with another of its file. */
bool process_scan_accounts_for(const struct process_scan *scan, const struct handle *lost);

#endif
