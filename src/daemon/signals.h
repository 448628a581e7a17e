/* SPDX-License-Identifier: MIT */
/*
 * signals.h - the main thread of a member or a client: it takes all signals, and checks that the
 * key file and the conf file still say what is in effect.
 *
 *     SIGTERM, SIGINT  stop          SIGUSR1  toggle debug logging
 *     SIGHUP           reload keys   SIGUSR2  restart in place (successor.h)
 *                                    SIGRTMIN the same, with the options of the conf file
 *
 * Thread: the main one, except signals_request_stop().
 */
#ifndef RAFTFS_DAEMON_SIGNALS_H
#define RAFTFS_DAEMON_SIGNALS_H

#include "daemon/node_options.h"

/* What is left for the caller to do. */
enum signals_event {
    SIGNALS_NONE = 0, /* a second has passed, or a signal was handled */
    SIGNALS_STOP,
    SIGNALS_RESTART,
    SIGNALS_REREAD,
    SIGNALS_KEYS_RELOADED,
};

/* Before the first thread starts, since all inherit the mask. */
void signals_block(void);

/* One step of the serve loop; waits for at most a second. */
enum signals_event signals_next(const struct node_options *options);

/* Before that loop: whether a stop is requested within `ms`. Other signals stay pending. */
bool signals_await_stop(unsigned ms);

/* As SIGTERM. It ignores its argument, so that it can be a callback. */
void signals_request_stop(void *unused);

/* 0, or -EINVAL with a line in `why` if this is a client whose key file has `none`. */
int signals_check_keys(const struct node_options *options, char why[NODE_WHY_BYTES]);

#endif
