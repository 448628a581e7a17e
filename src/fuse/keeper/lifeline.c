/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/lifeline.h"

#include <errno.h>
#include <unistd.h>

#include "base/thread.h"

static void wait_for(sem_t *event)
{
    while (sem_wait(event) != 0)
        continue; /* a signal */
}

static void *hold(void *arg)
{
    struct lifeline *l = arg;
    unsigned kept = (unsigned)l->fd;
    l->status = close_range(kept + 1, ~0u, CLOSE_RANGE_UNSHARE) < 0 ? -errno : 0;
    if (l->status == 0)
        close_range(0, kept - 1, 0); /* a daemon in the background closes its output, too */
    sem_post(&l->started);
    wait_for(&l->stopped);
    return NULL;
}

int lifeline_hold(struct lifeline *l, const char *thread_name, int fd)
{
    l->fd = fd;
    sem_init(&l->started, 0, 0);
    sem_init(&l->stopped, 0, 0);
    thread_start(&l->thread, thread_name, hold, l);
    wait_for(&l->started);
    if (l->status < 0)
        lifeline_release(l);
    return l->status;
}

void lifeline_release(struct lifeline *l)
{
    sem_post(&l->stopped);
    pthread_join(l->thread, NULL);
    sem_destroy(&l->started);
    sem_destroy(&l->stopped);
}
