/* SPDX-License-Identifier: MIT */
/*
 * search_cache.h - saves searching a process for lost descriptors at each of its changes.
 *
 * A search (lost_descriptors.h) costs what the process has open and mapped, and strangers must not
 * pay that for every write. So a process is searched once after each loss, and again when its
 * descriptors of the lost files have changed, it has closed one, or a holder has closed a lost one.
 *
 * The kernel tells a file system nothing of a descriptor that comes over a socket (receive_fd()),
 * and that may take the number of any that was just closed. So each question still lists
 * DESCRIPTORS_MOST, and the finding of a process that has more expires after a second. That delay
 * only concerns a process that never had the lock while it was valid.
 *
 * The cache also knows whether a process had a lost descriptor at its last search. The least
 * recently used entries make way for new ones.
 *
 * Thread: any. The cache is the daemon's, because an inquiry may outlive its mount.
 */
#ifndef RAFTFS_FUSE_FENCE_SEARCH_CACHE_H
#define RAFTFS_FUSE_FENCE_SEARCH_CACHE_H

#include "fuse/fence/lost_descriptors.h"

/* As lost_descriptors_find(). `child`: for which it is searched as an ancestor; or 0. */
struct finding search_cache_find(struct holder_search *s, pid_t thread, enum search_kind kind,
                                 pid_t child);

/* Sets `opener_had_lost` of the sound handles. */
void search_cache_recall_openers(struct lost_files *files, struct process_table *t);

/*
 * It has closed a descriptor of a lost file. That may leave a mapping, and another one may take its
 * number. This also voids a running search.
 */
void search_cache_note_close(pid_t process);

#endif
