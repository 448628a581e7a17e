/* SPDX-License-Identifier: MIT */
/*
 * kernel.h - a node's simulated Linux, as the cluster sees it: its boot, its mount, and /dev/fuse.
 *
 * The kernel outlives daemons. A connection lasts while a descriptor of it is open, whether or not
 * a daemon reads. A request that a dead daemon has read stays in flight until it is answered, sent
 * again by FUSE_NOTIFY_RESEND, or the connection is aborted.
 *
 * The daemon reaches it through the C library: read(2), writev(2) and close(2) on the descriptors
 * below, and /proc. Nodes are counted from 0. Any fiber may call these functions.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_KERNEL_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_KERNEL_H

#include <linux/fuse.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { KERNEL_MOST_NODES = 5 };

/* IDs from here on belong to programs. Daemons and their threads must have lower ones. */
enum { KERNEL_FIRST_PID = 6000000 };

struct kernel_options {
    bool flush_locks_inode; /* as before Linux 6.16: close(2) waits for a write of the file */
    bool lacks_resend;      /* as before Linux 6.9 */
};

/* Forgets all of the node's tasks and mounts. None of their fibers may run again. */
void kernel_boot(int node, struct kernel_options options);

/* May be changed while no program runs. */
void kernel_set_options(int node, struct kernel_options options);

/* Closes the descriptors that were sent and never received. */
void kernel_close_sockets(int node);

/* ---- The connection ---- */

/*
 * Mounts, with INIT queued, and returns a descriptor of the new connection. An earlier mount is
 * detached: it keeps its open files and working directories, and its connection if that is open.
 */
int kernel_mount(int node);

/* Detaches the current mount, as `umount -l` does. Paths then give ENOTCONN. */
void kernel_unmount(int node);

/* Of the current mount, also if it is aborted; 0 if there is none. Each mount has a new one. */
dev_t kernel_device(int node);

bool kernel_is_connection(int fd);

/* Another descriptor of that connection, as for a keeper or a successor. */
int kernel_dup_connection(int fd);

/* As close(2). Closing the last descriptor aborts the connection. */
void kernel_close_connection(int fd);

/* As through fusectl. Requests in flight end with ECONNABORTED, and later ones with ENOTCONN. */
void kernel_abort(int node);

/* Whether poll(2) would report that descriptor: a request is queued, or it is aborted. */
bool kernel_is_readable(int fd);

/* Requests of the current mount that are queued, or read and not answered. */
int kernel_pending_requests(int node);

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
