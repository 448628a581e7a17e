/* SPDX-License-Identifier: MIT */
/*
 * loop.h - the node's event loop.
 *
 * Its events are FUSE requests, peer messages, completed log writes, results of the apply thread,
 * and timers. Each handler does what it can at once, and leaves the rest to the end of the loop
 * iteration:
 *
 *     events -> settle(): runnable requests are proposed, forwarded or answered
 *            -> raft_driver_flush(): the results are sent, written and applied
 *            -> wait for the next event
 *
 * So events that arrive together share one message and one log write. Nothing here waits for a
 * disk, or for a lock that is held during I/O: other threads do that, and post their results to the
 * inbox.
 *
 * The loop never sleeps on runnable work. These two steps run completions, which may submit more,
 * and so may any other callback of the loop. Every submission and every completion therefore calls
 * node_rerun(), which starts an idle handle: while that is active libuv polls without sleeping.
 * Only the start of another pass of both steps stops it. Independently of that, the last callback
 * before the poll asks each queue whether it has runnable work: see on_before_sleep().
 *
 * Time during which this process was paused does not count against deadlines. It finds its timers
 * expired before it has read its sockets, so deadlines are checked after that read.
 */
#ifndef RAFTFS_NODE_LOOP_H
#define RAFTFS_NODE_LOOP_H

#include <pthread.h>

#include <uv.h>

struct node;

/* Those of requests, which are checked one iteration after their timer. */
enum node_deadlines { DEADLINES_NONE = 0, DEADLINES_DUE, DEADLINES_NEXT };

struct loop_state {
    pthread_t thread;
    uv_prepare_t iteration_end;
    uv_prepare_t before_sleep;
    uv_timer_t housekeeping;
    uv_timer_t watchdog; /* host/service.h */
    enum node_deadlines deadlines;
    uint64_t pass_us;            /* when the last pass began */
    uint64_t lost_wakeup_us;     /* when one was last reported */
    uint64_t lend_until_us;      /* 0: the node is not stopping yet */
    uint64_t hand_over_until_us; /* 0: it has not got so far */
};

/* The main thread calls these, in this order. A start that fails skips the middle two. */
void node_init_loop(struct node *node);
void node_start_loop(struct node *node);

/* Lends the vote if need be, hands leadership over, closes the driver and joins the thread. */
void node_stop_loop(struct node *node);

/* Closes what it holds still, the driver too, if the thread did not. */
void node_close_loop(struct node *node);

#endif
