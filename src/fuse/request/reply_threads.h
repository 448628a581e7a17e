/* SPDX-License-Identifier: MIT */
/*
 * reply_threads.h - writes the replies that may block on threads of their own.
 *
 * The kernel completes an AIO or io_uring read in the thread that writes the reply, and locks each
 * page of the caller's buffer there, also after an error. If that buffer is a shared mapping of a
 * FUSE file, the lock's holder may be waiting for this daemon, or for one that never answers.
 *
 * FUSE does not mark a request as asynchronous, so any direct READ may be one. Declining
 * FUSE_ASYNC_DIO is no way out: io_uring would repeat a short read's data until its buffer is full.
 * But the loop replies itself, and saves a thread's wake-up, while no such mapping can exist: no
 * file of this mount is open with O_RDWR, and the machine has no other FUSE connection.
 *
 * Each user has a queue and threads of their own. A blocked reply delays only later ones to the
 * same calling thread, unless it takes its user's last thread. While a user's queue is *full*, that
 * user's direct READs are held unserved (connection.c), which bounds the queue's memory.
 *
 * Thread: the loop's, unless said otherwise.
 */
#ifndef RAFTFS_FUSE_REQUEST_REPLY_THREADS_H
#define RAFTFS_FUSE_REQUEST_REPLY_THREADS_H

#include <stdint.h>
#include <sys/uio.h>

#include "base/map.h"
#include "fuse/request/timer.h"

struct fuse_in_header;
struct mount;

/* A mount's. */
struct reply_threads {
    struct reply_pool *pool;     /* shared with its threads, which may outlive the mount */
    struct map reads;            /* direct READs that are unanswered, by FUSE's `unique` */
    struct timer retry;          /* to start a thread that the system has refused */
    int fusectl;                 /* its root directory; -1: there is none */
    uint32_t read_write_handles; /* counted by file/handle.c */
};

/* Once the mount has a session. The thread that opens the mount. */
void reply_threads_open(struct mount *m);

/* Of each request, before anything can answer it; repeating it does nothing. */
void reply_threads_note(struct mount *m, const struct fuse_in_header *in);

/* Whether this is a direct READ whose user's queue is full. */
bool reply_threads_is_full(struct mount *m, const struct fuse_in_header *in);

/*
 * Every message to the kernel; a notification on any thread. As writev(2), but a failure is
 * reported here, and sets errno to ENOENT. A reply that may block is copied, and succeeds.
 */
ssize_t reply_threads_write(struct mount *m, const struct iovec *iov, int count);

/* Replies with 0 or a negative errno to a request that libfuse never sees. */
void reply_threads_answer(struct mount *m, const struct fuse_in_header *in, int status);

/* Whether all replies are written. */
bool reply_threads_is_idle(struct mount *m);

/* Whether a thread has been writing one reply since before this time of clock_mono_us(). */
bool reply_threads_is_blocked(struct mount *m, uint64_t since_us);

/*
 * Once the loop has stopped serving, by the thread that closes the mount: waits for the last
 * replies, but not for long. False: one is blocked, and keeps the connection open.
 */
bool reply_threads_close(struct mount *m);

#endif
