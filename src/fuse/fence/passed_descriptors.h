/* SPDX-License-Identifier: MIT */
/*
 * passed_descriptors.h - finds a process that has received a lost descriptor since the last scan.
 *
 * Such a receiver may have a mapping whose handle was not fenced (fenced_handles.h). The kernel
 * sends no request when a descriptor is passed over a socket, and a writeback has no caller. So
 * while a descriptor is lost, each writeback examines the users of its file: the openers of the
 * handles that may be mapped, and the processes that had the file at the last scan.
 *
 * A scan for each writeback would cost too much. So a receiver that has inherited its mapping since
 * is found only by its next change of another kind, or by the scan that follows the sender's close
 * (fenced_processes.h).
 *
 * Thread: the loop's. /proc is read in an inquiry, which needs no mappings.
 */
#ifndef RAFTFS_FUSE_FENCE_PASSED_DESCRIPTORS_H
#define RAFTFS_FUSE_FENCE_PASSED_DESCRIPTORS_H

#include <sys/types.h>

struct handle;
struct inode;
struct mount;
struct process_scan;

/* Once a scan has fenced its handles. */
void passed_descriptors_note_users(struct mount *m, const struct process_scan *scan);

/* `done` runs later. `is_clear`: /proc has shown that no user of the file is fenced. */
void passed_descriptors_examine(const struct inode *inode, void (*done)(void *ctx, bool is_clear),
                                void *ctx);

/* FLUSH. A receiver may close the lost descriptor before its pages are written. */
void passed_descriptors_note_close(struct handle *closed, pid_t thread);

/*
 * Another scan, for a receiver. It fences only the mappings that a fenced process is seen to
 * have. Does nothing while a scan runs, or no file is mapped.
 */
void passed_descriptors_scan(struct mount *m);

#endif
