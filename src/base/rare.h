/* SPDX-License-Identifier: MIT */
/*
 * rare.h - makes a test build take rare paths at random.
 *
 * A path that runs only with a cold cache or under load hardly ever runs in a test. So where the
 * program chooses between a common path and a rare one that must give the same result, it asks:
 *
 *     if (rare(RARE_QUERY_RETRY))
 *         status = -EAGAIN;
 *
 * The answer is false unless this is a test build (meson.build) and RAFTFS_RARE_SEED is set in the
 * environment. The seed decides how often each path is taken, from never to most of the time.
 *
 * Any thread.
 */
#ifndef RAFTFS_BASE_RARE_H
#define RAFTFS_BASE_RARE_H

enum rare_path {
    RARE_QUERY_RETRY,   /* a query has run on the loop, and runs again on a thread */
    RARE_APPLY_THREAD,  /* a small change goes to the apply thread */
    RARE_CACHE_MISS,    /* the store's cache does not have what is asked for */
    RARE_EARLY_TIMER,   /* a timer that only saves work expires at once */
    RARE_PRUNE,         /* the kernel is asked to drop its unused inodes */
    RARE_UNCACHED_PAGE, /* half way through a query or a change, the loop lacks a page */
    RARE_PATHS
};

bool rare(enum rare_path path);

#endif
