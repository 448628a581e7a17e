/* SPDX-License-Identifier: MIT */
/*
 * caller.h - who sent a request, and what /proc says of them.
 *
 * FUSE sends uid, gid and thread id. The rest is looked up while the caller waits for its answer,
 * so it can neither exit nor change. A thread id of 0 (another PID namespace) tells nothing. Any
 * thread; no lock may be held.
 */
#ifndef RAFTFS_FUSE_CALLER_H
#define RAFTFS_FUSE_CALLER_H

#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "store/apply/command.h"
#include "store/store.h"

/*
 * Credentials for a command, with capabilities from feature level 2 on; give the groups back with
 * caller_close(). False: its supplementary groups cannot be read.
 */
bool caller_init(struct command_caller *caller, fuse_req_t req);

/*
 * Whether the caller is root, or has this capability (CAP_...) outside any user namespace. Costs
 * root nothing, and a caller without the capability one system call.
 */
bool caller_is_privileged(fuse_req_t req, int capability);

/*
 * A command holds COMMAND_MAX_GROUPS groups, and Linux allows more. caller_prefer() makes sure that
 * this one is among them if the caller is a member, at the cost of another.
 */
static inline bool caller_is_truncated(const struct command_caller *caller)
{
    return caller->group_count == COMMAND_MAX_GROUPS;
}
void caller_prefer(struct command_caller *caller, fuse_req_t req, uint32_t gid);

/*
 * Makes it a member: where groups cannot be read, the kernel's check has to do, which has found
 * that the caller may use what is this group's.
 */
void caller_join(struct command_caller *caller, uint32_t gid);
void caller_close(struct command_caller *caller);

/*
 * Whether the caller may do `want` (permit_want) with what has these attributes: 0 or -EACCES, as
 * the kernel would find, capabilities included; 0 if that cannot be told. A query:
 * -EAGAIN on a thread that never waits.
 */
int caller_access(fuse_req_t req, struct store *store, const struct store_attr *attr,
                  unsigned want);

/*
 * Whether a fatal signal is on its way to the thread. Any other must not end a request: handlers
 * installed with SA_RESTART expect mkdir to go on. The kernel turns what is fatal for a process
 * into a pending SIGKILL of each of its threads.
 */
bool caller_is_dying(pid_t thread);

/* What /proc/TID/fdinfo says of a descriptor. */
struct open_descriptor {
    int number;
    int flags;
    uint64_t ino; /* 0: it is closed */
    uint64_t position;
};

/*
 * All descriptors of the thread's process, in an array for memory_free(). Their number, or -EACCES
 * and NULL if /proc does not tell. Not for the loop.
 */
int caller_list_descriptors(pid_t thread, struct open_descriptor **list);

/* The device of that descriptor's file, or 0. Sends no FUSE request. */
dev_t caller_device_of(pid_t thread, int number);

/* 0 if both are the same open file, positive if not, negative if kcmp(2) does not tell. */
int caller_compare_descriptors(pid_t thread, int number, pid_t other, int other_number);

/* What /proc/TID/maps says of a mapped file. */
struct file_mapping {
    uint64_t address;
    dev_t device;
    uint64_t ino;
    bool writes; /* it is shared and writable */
};

/* As caller_list_descriptors(). Waits while another thread of the process is in munmap(2). */
int caller_list_mappings(pid_t thread, struct file_mapping **list);

/* A descriptor as far as /proc shows it. */
struct caller_descriptor {
    uint64_t nodeid;
    int flags;           /* access mode and O_APPEND count */
    bool at_start;       /* its position must be 0 */
    unsigned lookalikes; /* so many that match are known to be others */
    unsigned among;      /* only so many of the lowest descriptors are searched */
};

/* Whether the process has such a one: 1, 0, or -EACCES if that cannot be told. Not for the loop. */
int caller_has_descriptor(pid_t thread, const struct caller_descriptor *like);

/* Whether the descriptor with this number is such a one. Takes microseconds. */
bool caller_has_as(pid_t thread, int number, const struct caller_descriptor *like);

/* Where the thread sleeps: in a page fault of its own code, or elsewhere (or /proc does not tell).
 */
enum caller_activity { CALLER_RUNS, CALLER_FAULTS, CALLER_CALLS };
enum caller_activity caller_activity(pid_t thread);

/* Whether the lock for which the thread waits is to be an open file's (F_OFD_SETLKW). */
bool caller_locks_open_file(pid_t thread);

#endif
