/* SPDX-License-Identifier: MIT */
/*
 * inbox.h - a queue through which other threads post callbacks to an event loop.
 *
 * An item is embedded in its owner. The loop delivers items in the order in which they were put;
 * those that arrive together share one wake-up.
 *
 * Threads: inbox_put() any, while the inbox is open; the rest the loop's.
 */
#ifndef RAFTFS_BASE_INBOX_H
#define RAFTFS_BASE_INBOX_H

#include <pthread.h>

#include <uv.h>

struct inbox_item {
    struct inbox_item *next;
    void (*deliver)(struct inbox_item *item); /* may free it */
};

struct inbox {
    uv_async_t wake;
    pthread_mutex_t lock;
    struct inbox_item *first;
    struct inbox_item **last; /* the tail pointer */
};

void inbox_init(struct inbox *inbox, uv_loop_t *loop);

void inbox_put(struct inbox *inbox, struct inbox_item *item);

/* Delivers all queued items. After the loop has exited, the closing thread may call it. */
void inbox_deliver(struct inbox *inbox);

/* Closes its libuv handle, so the loop must run once more. */
void inbox_close(struct inbox *inbox);

#endif
