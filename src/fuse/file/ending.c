/* SPDX-License-Identifier: MIT */
#include "fuse/file/ending.h"

#include "base/clock.h"
#include "base/memory.h"
#include "fuse/file/inode.h"

enum { LONGEST_LINGER_US = 4000 };

struct ending {
    struct list_link link; /* in mount->endings, while it lingers */
    struct inode *inode;
    uint64_t claim;
    uint64_t since_us;
    struct backend_change change;
};

static struct ending *oldest(const struct mount *m)
{
    return list_entry(list_first(&m->endings.lingering), struct ending, link);
}

static void finish(struct ending *e)
{
    struct mount *m = e->inode->mount;
    inode_put(e->inode);
    memory_free(e);
    mount_ran(m);
}

static void on_sent(struct backend_change *change, int status, const struct store_result *result)
{
    (void)status;
    (void)result;
    finish(map_entry(change, struct ending, change));
}

static void send_alone(struct ending *e)
{
    const struct backend *backend = e->inode->mount->backend;
    struct command end = {.op = COMMAND_END_REWRITE,
                          .ino = e->inode->link.key,
                          .owner = backend->session(backend->ctx),
                          .ended = e->claim};
    e->change = (struct backend_change){.command = command_encode(&end), .done = on_sent};
    backend->change(backend->ctx, &e->change);
}

static void stop_lingering(struct ending *e)
{
    list_remove(&e->link);
    e->inode->ending = NULL;
}

static void on_timer(struct timer *timer);

static void start_timer(struct mount *m)
{
    m->endings.requests = m->channel.requests;
    m->endings.timer.expired = on_timer;
    timer_start(&m->timers, &m->endings.timer, TIMER_150_US);
}

static void on_timer(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct mount, endings.timer);
    bool quiet = m->endings.requests == m->channel.requests;
    uint64_t now_us = clock_mono_us();
    struct ending *e;
    while ((e = oldest(m)) && (quiet || now_us >= e->since_us + LONGEST_LINGER_US)) {
        stop_lingering(e);
        send_alone(e);
    }
    if (e)
        start_timer(m);
}

void ending_begin(struct inode *inode)
{
    struct mount *m = inode->mount;
    if (!inode->ending) {
        struct ending *e = memory_zalloc(sizeof(*e));
        e->inode = inode_get(m, inode->link.key);
        e->since_us = clock_mono_us();
        list_push_back(&m->endings.lingering, &e->link);
        if (!timer_runs(&m->endings.timer))
            start_timer(m);
        inode->ending = e;
        m->running++;
    }
    inode->ending->claim = m->claim_counter;
}

struct ending *ending_board(struct mount *m, struct command *command)
{
    struct ending *e = oldest(m);
    if (!e)
        return NULL;
    const struct inode *own = inode_find(m, command->ino);
    if (own && own->ending)
        e = own->ending;
    stop_lingering(e);
    command->ends_ino = e->inode->link.key;
    command->ends_claim = e->claim;
    return e;
}

void ending_arrive(struct ending *e, int status)
{
    if (e && status == 0)
        finish(e);
    else if (e)
        send_alone(e);
}
