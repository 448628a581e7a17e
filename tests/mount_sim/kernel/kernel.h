/* SPDX-License-Identifier: MIT */
/*
 * kernel.h - a node's simulated Linux, as the cluster sees it: its boot, its mount, and /dev/fuse.
 *
 * The kernel outlives daemons. A connection lasts while a descriptor of it is open, whether or not
 * a daemon reads. A request that a dead daemon has read stays in flight until another one answers
 * it, or the connection is aborted.
 *
 * A daemon reaches the kernel through the C library: by that descriptor, and by /proc. Each step of
 * a request is an event (cluster/event.h): "n1 queues OPEN", "n1 receives OPEN", "n1 answers OPEN".
 *
 * Nodes are counted from 0. Any fiber may call these functions.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_KERNEL_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_KERNEL_H

#include <linux/fuse.h>
#include <stdint.h>
#include <sys/types.h>

struct task;

/* IDs from here on belong to programs. Daemons and their threads have lower ones. */
enum { KERNEL_FIRST_PID = 6000000 };

struct kernel_options {
    bool flush_locks_inode;  /* as before Linux 6.16: close(2) waits for a write of the file */
    bool reuses_pids;        /* as on a busy machine: an ID returns 20 ms after it was freed */
    bool reuses_lock_owners; /* they are addresses in Linux, so the last one freed is next */
};

/* Once for each node, before all else. */
void kernel_boot(int node, struct kernel_options options);

/* May be changed while no program runs. */
void kernel_set_options(int node, struct kernel_options options);

/* Closes the descriptors that were sent and never received. */
void kernel_close_sockets(int node);

/* Evicts the names and inodes that are not in use, as memory pressure does. */
void kernel_drop_caches(int node);

/* ---- The connection ---- */

/*
 * Mounts, with INIT queued, and returns the caller's descriptor of the new connection. Closing the
 * last one aborts it. An earlier mount is detached, and lasts while it has an open file or a
 * working directory.
 */
int kernel_mount(int node);

/* Detaches the current mount, as `umount -l` does. Paths then give ENOTCONN. */
void kernel_unmount(int node);

/* Of the current mount, also if it is aborted; 0 if there is none. Each mount has a new one. */
dev_t kernel_device(int node);

/* Whether the current mount's INIT had no answer before this instant. */
bool kernel_is_initializing(int node);

/* As through fusectl. Requests in flight end with ECONNABORTED, and later ones with ENOTCONN. */
void kernel_abort(int node);

/* Requests of the current mount that are queued, or read and not answered. */
int kernel_pending_requests(int node);

/* The latest time at which the invalidation of a name has waited for its directory's lock, or 0. */
uint64_t kernel_invalidation_waited_us(int node);

/* ---- Watching ---- */

enum kernel_step { KERNEL_SENT, KERNEL_READ, KERNEL_ANSWERED };

struct kernel_message {
    enum kernel_step step;
    int node;
    const struct task *task;              /* that waits for it; NULL: it is in the background */
    const struct fuse_in_header *request; /* its arguments follow it */
    const struct fuse_out_header *answer; /* likewise; only with KERNEL_ANSWERED */
};

/* Adds a function that sees each step of each request. It must not wait. */
void kernel_watch(void (*watcher)(const struct kernel_message *message));

/* "LOOKUP" and so on. */
const char *kernel_opcode_name(uint32_t opcode);

#endif
