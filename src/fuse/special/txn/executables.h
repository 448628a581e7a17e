/* SPDX-License-Identifier: MIT */
/*
 * executables.h - a transaction's `put` does not overwrite a program that runs on this node.
 *
 * The kernel refuses to open such a file for writing, but it never sees a transaction's paths. So
 * the command lists the files that execve(2) has open here, and a `put` to one of them fails with
 * ETXTBSY when it is applied. An execve(2) that comes while such commands are *in flight* waits for
 * their results. As with write(2), programs that run on other nodes are not protected.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_TXN_EXECUTABLES_H
#define RAFTFS_FUSE_TXN_EXECUTABLES_H

#include "base/array.h"
#include "base/list.h"
#include "fuse/request/waiter.h"

struct mount;
struct request;

/* A transaction's. All zero: it is not in flight. */
struct txn_flight {
    struct list_link link;
    struct list executions;
    struct list *queue; /* that it is in */
};

/* A mount's. */
struct txn_executables {
    struct list in_flight; /* newest first */
};

/* Adds the list to the steps of a command with a `put`; txn_executables_answered() follows. */
void txn_executables_add(struct mount *m, struct txn_flight *flight, struct array *steps);
void txn_executables_answered(struct txn_flight *flight);

/* The OPEN of an execve(2), whose handle exists: its flow resumes at once or later. */
void txn_executables_open(struct request *r);

#endif
