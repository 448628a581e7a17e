/* SPDX-License-Identifier: MIT */
/*
 * inquiry.h - runs reads of /proc that may block, on threads of their own and with a deadline.
 *
 * A process can hold a lock that /proc needs for as long as it likes (caller.h), and a read cannot
 * be interrupted. So an inquiry whose thread has slept for a second in one read is *abandoned*: its
 * answer is "unknown", and the thread is left behind until the read returns. An inquiry that makes
 * progress, or only lacks a processor, is never abandoned.
 *
 * Threads are counted by user. One user's inquiries wait only for each other, and are answered
 * "unknown" without a try while too many of that user's threads are left behind.
 *
 *     QUEUED ──> ASKING ──> ANSWERED
 *        └─────────┴──────> ABANDONED
 *
 * Ownership: an inquiry is the first member of a block from memory_alloc(), which is freed here.
 * Its thread may outlive the request and the mount, so `ask` must use nothing outside that block
 * and what the block owns.
 *
 * Thread: the loop's, but for `ask`, `destroy`, inquiry_run() and inquiry_note_progress().
 */
#ifndef RAFTFS_FUSE_CALLER_INQUIRY_H
#define RAFTFS_FUSE_CALLER_INQUIRY_H

#include <stdatomic.h>
#include <sys/types.h>

#include <uv.h>

#include "base/inbox.h"
#include "base/list.h"

/* No process has these users, so a search of all processes uses up no user's threads. */
#define INQUIRY_FOR_SURVIVORS ((uid_t)-1)
#define INQUIRY_FOR_WATCHES   ((uid_t)-2)
#define INQUIRY_FOR_SCANS     ((uid_t)-3)

enum inquiry_state { INQUIRY_QUEUED, INQUIRY_ASKING, INQUIRY_ANSWERED, INQUIRY_ABANDONED };

struct inquiry {
    void (*ask)(struct inquiry *inquiry);
    /* Unless `known`, `ask` may still be running: what it writes must not be read. */
    void (*answered)(struct inquiry *inquiry, bool known);
    void (*destroy)(struct inquiry *inquiry); /* frees what the block owns; or NULL */
    bool is_stretched;                        /* tests give a read longer (base/stretch.h) */

    /* inquiry.c's */
    enum inquiry_state state;
    uid_t user;
    pid_t thread; /* that asks */
    struct list_link link;
    struct inbox *inbox; /* NULL: inquiry_run() waits */
    uint64_t started_us; /* 0 with inquiry_run() */
    struct inbox_item answer;
    uv_timer_t tick;
    atomic_uint refs;
    atomic_uint progress;
    unsigned progress_at_tick;
    unsigned stalled_ticks;
};

/* `answered` runs later, on the inbox's loop. `user` owns the process that is asked about. */
void inquiry_start(struct inquiry *inquiry, struct inbox *inbox, uid_t user);

/* The same for a thread that may wait: `answered` runs on it, before this returns. */
void inquiry_run(struct inquiry *inquiry, uid_t user);

/* When the oldest inquiry for which the loop still waits was started; or 0. */
uint64_t inquiry_oldest_us(void);

/* A read has returned. Does nothing outside of `ask`. */
void inquiry_note_progress(void);

#endif
