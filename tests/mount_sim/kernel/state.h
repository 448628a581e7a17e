/* SPDX-License-Identifier: MIT */
/*
 * state.h - what each node's kernel keeps, and each of its mounts. Only for this folder.
 *
 * Mounts are never freed: a schedule is short, and ends with its process.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_STATE_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_STATE_H

#include "base/array.h"
#include "base/list.h"
#include "kernel/kernel.h"
#include "kernel/rw_lock.h"
#include "kernel/system_calls.h"
#include "machine/daemon.h"
#include "machine/descriptor.h"

enum { KERNEL_PAGE_BYTES = 4096 };

/* A superblock and its connection. */
struct kernel_mount {
    struct description description; /* of /dev/fuse */
    int node;
    dev_t device;
    bool is_initialized, is_aborted;
    uint64_t initialized_us;
    uint32_t max_write, max_pages;

    struct list queued, in_flight; /* of struct kernel_request */
    struct list interrupts;        /* the same, by `interrupt_link` */
    struct array forgets;          /* of struct fuse_forget_one */
    int forget_credit;             /* reads for which they still go before other requests */
    uint64_t last_unique;

    struct list inodes;
    uint64_t attr_version;
    struct dentry *root;
    int users;                  /* references to its dentries; its mountpoint has one */
    struct rw_lock rename_lock; /* for renames between directories */
};

struct kernel {
    struct kernel_options options;
    struct kernel_mount *mount; /* the current one, or NULL */
    unsigned mounts;
    struct list tasks;
    unsigned pids;
    uint64_t open_files, lock_owners;
    unsigned invalidations;               /* that wait for a directory's lock */
    uint64_t invalidation_waited_us;      /* when one last ceased to */
    struct array free_lock_owners;        /* of uint64_t */
    struct array sockets[KERNEL_SOCKETS]; /* of struct open_file * */
};

extern struct kernel kernels[NODES];

/* A lock owner, as FUSE shows it. Linux derives it from the address of a table or an open file. */
uint64_t kernel_new_lock_owner(int node);
void kernel_free_lock_owner(int node, uint64_t owner);

#endif
