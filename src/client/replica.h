/* SPDX-License-Identifier: MIT */
/*
 * replica.h - a client's apply thread: does jobs on the data directory, in order, and frees garbage
 * in between. Records that wait together are redone in one transaction.
 *
 * Records never fill the disk: they fail with -ENOSPC while a small copy still fits. Once the files
 * that were too large are deleted, that copy is the only way past their records.
 *
 * A job builds on those before it. So after a failure all are cancelled, until replica_resume().
 *
 * Thread: the loop's, also for `done`.
 */
#ifndef RAFTFS_CLIENT_REPLICA_H
#define RAFTFS_CLIENT_REPLICA_H

#include "base/inbox.h"
#include "base/list.h"
#include "store/volumes.h"

struct mount;

enum job_kind {
    JOB_BEGIN = 1, /* a copy of `number` bytes comes; -ENOSPC: `number` more must be free */
    JOB_PIECE,     /* writes `data` at offset `number` of the incoming copy */
    JOB_STAGE,     /* as JOB_RECORD, on that copy; `marks` files are left with half a value */
    JOB_INSTALL,   /* that copy replaces the replica */
    JOB_RECORD,    /* redoes `data`; changes by the credential `number` are this mount's own */
    JOB_NOTES,     /* makes the replica durable, then saves `data` as DIR/client */
    JOB_MESSAGE,   /* `data`, a message of type `number`, waits for `reveals` and earlier jobs */
};

struct job {
    struct list_link link;
    struct inbox_item item;
    struct replica *replica;
    enum job_kind kind;
    uint64_t number;
    struct buf *data;
    uint64_t reveals; /* for store_reveal(); 0: nothing */
    uint64_t copy;    /* of JOB_STAGE: the loop's number for it */
    uint64_t marks;
    uint64_t growth_bytes; /* of JOB_RECORD: volume_record_growth() */
    uint64_t room_bytes;   /* if it was refused for lack of space: the largest copy that fits */
    bool renumbers;        /* the copy may have the same inode numbers for other files */
    int status;            /* 0, -ECANCELED or another negative errno */
    bool installed;        /* the copy shows, even if `status` says that it is not durable */
    struct store_result result; /* of a record or `reveals`; `done` takes its events */
};

struct replica_options {
    struct store *store;
    const char *dir;
    struct inbox *inbox;
    struct mount *_Atomic const *mount; /* NULL until it is mounted */
    void *ctx;
    void (*done)(void *ctx, struct job *job); /* it is freed afterwards */
};

/* Takes over the reference to `data`. */
struct job *job_new(enum job_kind kind, uint64_t number, struct buf *data);

struct replica *replica_open(const struct replica_options *options);

/* Once the loop has ended: cancels the jobs that have not begun, and delivers the inbox. */
void replica_close(struct replica *replica);

void replica_add(struct replica *replica, struct job *job);

/*
 * The main thread, around setting `mount`. A mount that appeared while a copy renumbers would miss
 * that, so each waits for the other.
 */
void replica_begin_mounting(struct replica *replica);
void replica_end_mounting(struct replica *replica);

/* The memory of the jobs that are not done; 0: there are none. */
size_t replica_pending_bytes(const struct replica *replica);

/* Counts since it was opened. Jobs are done in order. */
uint64_t replica_jobs_added(const struct replica *replica);
uint64_t replica_jobs_done(const struct replica *replica);

/* With no job pending. */
void replica_resume(struct replica *replica);

/* Likewise. All 0: the replica is empty or cannot be read. */
struct store_volume_state replica_state(const struct replica *replica);

#endif
