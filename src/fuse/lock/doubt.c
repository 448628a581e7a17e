/* SPDX-License-Identifier: MIT */
/* doubt.c - finds bystanders. held_locks_lease.c begins and ends the doubt. */
#include "fuse/lock/doubt.h"

#include <assert.h>

#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/process.h"
#include "fuse/file/handle.h"
#include "fuse/lock/heirs.h"
#include "fuse/lock/lost_descriptors.h"

struct check {
    struct mount *mount;
    struct fence_origin origin;
    bool is_bystander;
    struct timer all_read;
    struct timer poll; /* no request is read during a suspension */
    void (*done)(void *ctx, int status);
    void *ctx;
};

struct examination {
    struct inquiry inquiry;
    struct check *check; /* not for its thread */
    struct lost_descriptors *doubted;
    struct array threads; /* of pid_t */
    bool with_mappings;   /* munmap(2) blocks that while it waits for a writeback */
    struct heirs heirs;
    bool are_bystanders;
};

void doubt_note_close(const struct handle *handle)
{
    handle->mount->locks.held.doubt_mark += handle->doubted || handle->lost;
}

static void on_fence(void *ctx, int status)
{
    struct check *c = ctx;
    struct mount *m = c->mount;
    c->done(c->ctx, status == 0 && c->is_bystander ? FENCE_BYSTANDER : status);
    memory_free(c);
    mount_ran(m);
}

static void conclude(struct check *c, bool is_bystander)
{
    timer_stop(&c->all_read);
    timer_stop(&c->poll);
    c->is_bystander = is_bystander;
    fence_check(c->mount, c->origin, on_fence, c);
}

static bool has_same_holders(const struct mount *m, const struct fence_origin *origin)
{
    const struct held_locks *locks = &m->locks.held;
    return origin->doubt_mark == locks->doubt_mark && !m->intake.holds_back &&
           (!origin->writeback || locks->doubt_mark == locks->first_doubt_mark); /* pages are old */
}

static void on_all_read(struct timer *timer)
{
    struct check *c = map_entry(timer, struct check, all_read);
    bool may_miss_close = false;
    list_for_each_entry (const struct handle, h, &c->mount->files.handles, of_mount)
        may_miss_close |= (h->doubted || h->lost) && h->inode->writeback_failed;
    conclude(c, !may_miss_close && has_same_holders(c->mount, &c->origin));
}

static void on_poll(struct timer *timer)
{
    struct check *c = map_entry(timer, struct check, poll);
    if (c->mount->intake.paused)
        conclude(c, false);
    else
        timer_start(&c->mount->timers, timer, TIMER_20_MS);
}

static void examine(struct inquiry *inquiry)
{
    struct examination *e = (struct examination *)inquiry;
    const pid_t *threads = (const void *)e->threads.data;
    e->are_bystanders = true;
    for (size_t i = 0; e->are_bystanders && i < e->threads.bytes / sizeof(*threads); i++)
        e->are_bystanders = lost_descriptors_rule_out(e->doubted, threads[i], e->with_mappings);
    e->are_bystanders = e->are_bystanders && !heirs_find(&e->heirs);
}

static void on_examined(struct inquiry *inquiry, bool known)
{
    const struct examination *e = (struct examination *)inquiry;
    struct check *c = e->check;
    if (!known || !e->are_bystanders) {
        conclude(c, false);
        return;
    }
    timer_start(&c->mount->timers, &c->all_read, TIMER_NOW);
    timer_start(&c->mount->timers, &c->poll, TIMER_20_MS);
}

static void destroy(struct inquiry *inquiry)
{
    struct examination *e = (struct examination *)inquiry;
    lost_descriptors_free(e->doubted);
    array_free(&e->threads);
    heirs_free(&e->heirs);
}

/* 0 stands for one that is not known to be a bystander. */
static void add_thread(struct array *threads, const struct handle *through, pid_t thread)
{
    thread = through && (through->doubted || through->lost) ? 0 : thread;
    array_append(threads, &thread, sizeof(thread));
}

static struct array list_threads(const struct fence_origin *origin)
{
    struct array threads = {0};
    assert(origin->handle || !(origin->deferred || origin->writeback));
    add_thread(&threads, origin->handle,
               origin->deferred || origin->writeback ? handle_opener(origin->handle)
                                                     : origin->caller);
    if (origin->writeback)
        list_for_each_entry (const struct handle, h, &origin->handle->inode->handles, of_inode)
            if (h != origin->handle && (h->flags & O_ACCMODE) == O_RDWR)
                add_thread(&threads, h, handle_opener(h));
    return threads;
}

void doubt_check_fence(struct mount *m, struct fence_origin origin,
                       void (*done)(void *ctx, int status), void *ctx)
{
    if (!origin.doubt_mark || !has_same_holders(m, &origin) ||
        (origin.handle && origin.handle->doubted)) {
        fence_check(m, origin, done, ctx);
        return;
    }
    struct check *c = memory_alloc(sizeof(*c));
    *c = (struct check){.mount = m,
                        .origin = origin,
                        .all_read = {.expired = on_all_read, .behind_requests = true},
                        .poll.expired = on_poll,
                        .done = done,
                        .ctx = ctx};
    struct examination *e = memory_alloc(sizeof(*e));
    *e = (struct examination){
        .inquiry = {.ask = examine, .answered = on_examined, .destroy = destroy},
        .check = c,
        .doubted = lost_descriptors_collect_doubted(m),
        .threads = list_threads(&origin),
        .with_mappings = !origin.writeback};
    if (origin.writeback)
        list_for_each_entry (struct handle, h, &origin.handle->inode->handles, of_inode)
            if ((h->flags & O_ACCMODE) == O_RDWR)
                heirs_add(&e->heirs, h, true);
    m->running++;
    inquiry_start(&e->inquiry, m->inbox, process_owner(*(pid_t *)(void *)e->threads.data));
}
