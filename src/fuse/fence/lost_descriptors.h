/* SPDX-License-Identifier: MIT */
/*
 * lost_descriptors.h - whether one process has a descriptor whose lock was lost (fence.h).
 *
 * /proc shows a descriptor's file and access mode, but not its handle, and the file may be open
 * again by now: the next `flock lock cmd` has the same one. A handle that is not lost is *sound*.
 * So a descriptor that looks like a lost one is traced to the highest ancestor that shares it
 * (kcmp(2)). It is sound if that process has itself opened a sound handle for each such descriptor
 * that it did not inherit.
 *
 * That count may be too high: a thread that polls the lock has closed its handle before the mount
 * hears of it. So for a process that had a lost descriptor when it was last searched, a handle
 * counts only if it has a lock, or if the request in question has come through it. The count is
 * never too low (fence_inquiry.h).
 *
 * What cannot be traced counts as lost: a descriptor that came over a socket, or whose opener has
 * exited. So does one whose opener has closed any descriptor of its handle. It may have a duplicate
 * left, as after `exec 9> lock`. But /proc shows the same for a *spare handle*, which only a child
 * still has, and which would explain away a lost descriptor.
 *
 * A request for a lock tells more, since its caller has a descriptor of the request's handle. If it
 * has only one open file of that kind, that is the handle. An opener that shares it has kept it.
 * But another thread may close that descriptor during the call, and leave a lost one. So the caller
 * must have no other thread, and none that has ended may have closed one (`closed_by_thread`).
 *
 * A copy from pidfd_getfd(2) could be asked for its handle. But that needs the right to attach a
 * debugger, and closing the copy waits for the file's writebacks, which wait for this search.
 *
 * A mapping keeps its handle open too, but kcmp(2) cannot compare mappings. So a mapping of a file
 * with a lost handle is traced to the highest ancestor that has it at the same address, and is
 * sound if that one has opened a sound handle of the file, and no lost one. Once a lost descriptor
 * of the file has been closed, an heir may have only the mapping, so that handle needs a lock.
 *
 * Thread: an inquiry's. It reads only its arguments.
 */
#ifndef RAFTFS_FUSE_FENCE_LOST_DESCRIPTORS_H
#define RAFTFS_FUSE_FENCE_LOST_DESCRIPTORS_H

#include "base/array.h"
#include "base/map.h"
#include "fuse/caller/process_table.h"

/* A handle. */
struct open_file {
    uint64_t id;
    uint64_t nodeid;
    uint64_t ino; /* what /proc shows of an alias (file/inode.h), sooner or later */
    int access;
    pid_t opener;       /* a thread */
    uint64_t opened_us; /* 0: unknown */
    bool is_locked;
    bool is_used;                /* by the request in question */
    bool was_closed;             /* one of its descriptors, */
    bool may_be_spare;           /* and perhaps by its opener */
    enum answer opener_had_lost; /* a lost descriptor, when it was last searched */
};

static inline bool open_file_is(const struct open_file *file, uint64_t ino)
{
    return ino == file->nodeid || ino == file->ino;
}

/* A copy of what the mount knows of the files whose locks were lost. */
struct lost_files {
    dev_t device;
    uint64_t loss; /* these two are struct fence's */
    uint64_t closes;
    uint64_t copied_us;      /* clock_boot_us() */
    struct array lost;       /* of struct open_file */
    struct array sound;      /* likewise */
    struct array dead_locks; /* previous_holders.h */
};

/* Whether it is one of those files, on this mount or a dead one. A filter for a table. */
bool lost_descriptors_concern(const void *lost_files, struct file_id file);

enum { EVIDENCE_MAPPING = -1 };

/* A lost descriptor or mapping. */
struct evidence {
    uint64_t ino;
    int number; /* or EVIDENCE_MAPPING */
};

struct finding {
    enum answer answer;    /* unknown: no evidence, but its descriptors are hidden */
    struct array evidence; /* one for each file; the caller frees it */
    bool may_change;       /* although the process keeps the same numbers of the same files */
};

enum search_kind {
    SEARCH_ALL,
    SEARCH_DESCRIPTORS, /* no mappings, which munmap(2) blocks while it waits for writeback */
    SEARCH_AT_LOSS,     /* likewise; but an opener counts, since it may have just closed it */
};

/* The searches of one inquiry. */
struct holder_search {
    const struct lost_files *files;
    struct process_table *table;
    /* search_cache_find(); or NULL, and lineage.h remembers nothing from earlier inquiries. */
    struct finding (*find)(struct holder_search *s, pid_t thread, enum search_kind kind,
                           pid_t child);
    struct map findings; /* these two are lost_descriptors.c's */
    struct map verdicts;
};

/* The table must want what lost_descriptors_concern() does. */
struct holder_search lost_descriptors_begin(const struct lost_files *files,
                                            struct process_table *table);
void lost_descriptors_end(struct holder_search *s);

/* Searches a live thread's process, also for the locks of dead mounts. */
struct finding lost_descriptors_find(struct holder_search *s, pid_t thread, enum search_kind kind);

enum lock_verdict {
    LOCK_IS_REFUSED,
    LOCK_MAY_BE_TAKEN,
    LOCK_HANDLE_IS_KEPT, /* likewise, and the request's handle is not spare */
};

/*
 * For the caller of a lock request, if a search has found it fenced: whether it may have only
 * lookalikes. With `trusts_spares`, handles of other files count although they may be spare.
 */
enum lock_verdict lost_descriptors_judge_lock(const struct holder_search *s, pid_t thread,
                                              bool trusts_spares);

/* Whether the thread's process has opened it. */
bool lost_descriptors_is_opener(const struct holder_search *s, const struct open_file *file,
                                pid_t thread);

/* One of `lost` or `sound` that the thread's process has opened; or NULL. */
const struct open_file *lost_descriptors_opened(const struct holder_search *s,
                                                const struct array *files, pid_t thread);

#endif
