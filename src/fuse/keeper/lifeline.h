/* SPDX-License-Identifier: MIT */
/*
 * lifeline.h - a descriptor that closes as soon as this process is killed.
 *
 * A thread that is blocked in the kernel keeps the process's descriptors open (guard.h). So a
 * *lifeline* belongs to an idle thread with a descriptor table of its own.
 *
 * One thread at a time.
 */
#ifndef RAFTFS_FUSE_LIFELINE_H
#define RAFTFS_FUSE_LIFELINE_H

#include <pthread.h>
#include <semaphore.h>

struct lifeline {
    int fd;
    pthread_t thread;
    int status; /* whether the thread has a table of its own */
    sem_t started;
    sem_t stopped;
};

/* 0, or a negative errno: then nothing is to be released. The caller closes its own `fd`. */
int lifeline_hold(struct lifeline *lifeline, const char *thread_name, int fd);

void lifeline_release(struct lifeline *lifeline);

#endif
