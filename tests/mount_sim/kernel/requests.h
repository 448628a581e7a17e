/* SPDX-License-Identifier: MIT */
/*
 * requests.h - a FUSE request, from its sender's side. device.h has the daemon's.
 *
 * A signal makes the kernel send INTERRUPT once the daemon has read the request. A fatal one also
 * takes back a request that is still queued, unless that is a FLUSH. Otherwise the sender waits for
 * the answer, however long that takes.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_REQUESTS_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_REQUESTS_H

#include "kernel/state.h"

struct kernel_inode;

struct kernel_request {
    struct list_link link, interrupt_link;
    struct kernel_mount *mount;
    struct task *sender; /* NULL: it is in the background */
    /* For one in the background: runs when it has ended, before it is freed. It must not wait. */
    void (*ended)(struct kernel_request *request);
    struct kernel_inode *inode; /* for `ended` */
    enum { REQUEST_QUEUED, REQUEST_IN_FLIGHT, REQUEST_ENDED } state;
    bool is_interrupted;
    struct array message; /* begins with struct fuse_in_header */
    struct array answer;  /* with struct fuse_out_header; empty if the connection was aborted */
    int status;           /* the bytes after that header, or a negative errno */
};

struct kernel_request *kernel_request_new(struct kernel_mount *mount, uint32_t opcode,
                                          uint64_t nodeid);

static inline struct fuse_in_header *kernel_request_header(const struct kernel_request *r)
{
    return (struct fuse_in_header *)(void *)r->message.data;
}

static inline const void *kernel_request_result(const struct kernel_request *r)
{
    return r->answer.data + sizeof(struct fuse_out_header);
}

void kernel_request_add(struct kernel_request *r, const void *data, size_t bytes);
void kernel_request_add_name(struct kernel_request *r, const char *name);

/*
 * Sends it, waits, and frees it. 0 or a negative errno. An answer of another length than `bytes`
 * fails the run.
 */
int kernel_request_call(struct task *t, struct kernel_request *r, void *out, size_t bytes);

/* The same for an answer of at most that length, which it returns. */
int kernel_request_call_for_data(struct task *t, struct kernel_request *r, void *out, size_t bytes);

/* Sends it in the background, without credentials. */
void kernel_request_send(struct kernel_request *r);

void kernel_request_forget(struct kernel_mount *mount, uint64_t nodeid, uint64_t lookups);

/* ---- For device.c ---- */

uint64_t kernel_request_next_unique(struct kernel_mount *mount);
void kernel_request_queue_interrupt(struct kernel_request *r);

/* Takes it off the mount's lists, and passes the status to its sender. */
void kernel_request_end(struct kernel_request *r, int status);

#endif
