/* SPDX-License-Identifier: MIT */
/*
 * descriptors.h - the descriptors that a process has of certain files.
 *
 * The link /proc/TID/fd/N names the file, and only if that is wanted is its fdinfo read, so that
 * the lock of an epoll is not needed. In execve(2) it is the other way round: there the link may
 * need the lock that the process holds, so fdinfo has to do. The device is then that of the
 * descriptor's mount, and unknown if mountinfo does not list that.
 *
 * Thread: an inquiry's, unless stated.
 */
#ifndef RAFTFS_FUSE_CALLER_DESCRIPTORS_H
#define RAFTFS_FUSE_CALLER_DESCRIPTORS_H

#include <stdint.h>
#include <sys/types.h>

enum descriptors_range {
    DESCRIPTORS_ALL,
    DESCRIPTORS_ENDS, /* 32 each of the lowest, which shells use, and the highest, often the newest
                       */
    DESCRIPTORS_MOST, /* likewise, but the 256 lowest: all that most processes have */
};

struct file_id {
    dev_t device; /* 0: unknown */
    uint64_t ino;
    bool is_regular; /* false: or unknown */
};

/* Mounts of other nodes on this machine have the same inode numbers. */
static inline bool file_id_may_be_on(struct file_id file, dev_t device)
{
    return !device || !file.device || file.device == device;
}

struct file_filter {
    bool (*wants)(const void *ctx, struct file_id file);
    const void *ctx;
};

struct descriptor {
    int number;
    struct file_id file;
    int flags;
    uint64_t position;
};

enum descriptors_extent {
    DESCRIPTORS_HIDDEN,  /* /proc does not tell */
    DESCRIPTORS_PARTIAL, /* the process has more than were searched */
    DESCRIPTORS_COMPLETE,
};

struct descriptors {
    pid_t thread;
    enum descriptors_extent extent;
    bool executes; /* so kcmp(2) would wait */
    int count;
    struct descriptor *items; /* the lowest first; none with O_PATH */
};

/* Those of the wanted files. A process that exits has none. */
struct descriptors descriptors_find(pid_t thread, enum descriptors_range range,
                                    struct file_filter filter);

/* The same for the one with this number. */
struct descriptors descriptors_find_at(pid_t thread, int number, struct file_filter filter);

void descriptors_free(struct descriptors *list);

enum file_order { FILE_ORDER_UNKNOWN, FILE_ORDER_LESS, FILE_ORDER_SAME, FILE_ORDER_GREATER };

/* The same if both came from one open(2). It waits while either thread is in execve(2). */
enum file_order descriptors_compare(pid_t a, int number_in_a, pid_t b, int number_in_b);

/* Whether the threads are known to have different descriptor tables. It waits likewise. */
bool descriptors_are_apart(pid_t a, pid_t b);

/*
 * The file behind one descriptor of a waiting caller, which may be in execve(2). False if there is
 * none, or if only a read that may block would tell. For the loop.
 */
bool descriptors_probe(pid_t thread, int number, struct file_id *file);

/* Whether a descriptor that this has found is open for writing. For the loop too. */
bool descriptors_writes(pid_t thread, int number);

/*
 * Calls `found` with the inode of each inotify(7) watch that the process has on the device. A
 * process in execve(2) is skipped.
 */
void descriptors_find_watches(pid_t process, dev_t device, void (*found)(void *ctx, uint64_t ino),
                              void *ctx);

#endif
