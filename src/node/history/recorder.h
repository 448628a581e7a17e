/* SPDX-License-Identifier: MIT */
/*
 * recorder.h - this node's history: who changed which path, and what it held before.
 *
 *     store/capture/capture.h -> queue -> runs.h -> archive.h <- eviction.h
 *                                                     |
 *     fuse/special/history_files.h <- timeline.h, past.h
 *
 * History is not replicated state. The thread that applies only appends records to a queue.
 * A thread writes that to the archive a moment later; so does a query, before it reads.
 *
 * Nothing waits for history. A long queue takes no large values, and a full one makes a gap. As
 * the disk fills, the archive's limit shrinks (disk/space.h). When it is full or the archive fails,
 * the file is deleted, and recording resumes after a gap. A stop waits for a limited time
 * (archive_is_overdue()): the rest of a long queue becomes a gap too, unless it has a request to
 * forget.
 *
 * Threads: as each function says. Each accepts NULL, which is -o history=off.
 */
#ifndef RAFTFS_NODE_HISTORY_RECORDER_H
#define RAFTFS_NODE_HISTORY_RECORDER_H

#include "backend.h"
#include "node/history/usage.h"

struct recorder;

struct recorder_options {
    struct store *store;
    const char *data_dir; /* outlives the recorder */
    uint64_t incarnation;
    uint64_t limit_bytes; /* 0: off, and an existing history is deleted */
};

enum { RECORDER_STOP_US = 10 * 1000 * 1000 }; /* a full queue, on a disk of 5 MB/s */

/* Before anything is applied, and after the last of it. Closing takes about most_us at most. */
struct recorder *recorder_open(const struct recorder_options *options);
void recorder_close(struct recorder *recorder, uint64_t most_us);

/* Deletes the history of a node that is not running. */
void recorder_delete(const char *data_dir);

/* store_options.captured and capture_capacity. */
void recorder_add(struct recorder *recorder, uint64_t first, uint64_t last, const void *records,
                  size_t bytes);
size_t recorder_capacity(struct recorder *recorder);

/* Whether the node's name is yet to be given, and giving it. The loop's thread. */
bool recorder_lacks_name(struct recorder *recorder, uint64_t node);
void recorder_set_name(struct recorder *recorder, uint64_t node, const char *name);

/* Looks at the free space. About once a second; may wait for the disk. */
void recorder_check_disk(struct recorder *recorder, bool takes_snapshot);

/* backend.read_history. */
int recorder_read(struct recorder *recorder, const struct history_query *query, struct array *text);

/* The line of .status, and the facts for health and metrics. Any thread; neither waits. */
const char *recorder_state(struct recorder *recorder);
struct recorder_usage recorder_usage(struct recorder *recorder);

#endif
