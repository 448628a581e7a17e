/* SPDX-License-Identifier: MIT */
#include "fuse/pages/flusher.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/thread.h"
#include "fuse/keeper/ledger.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/pages/layer.h"
#include "fuse/request/request.h"

enum {
    RUN_PAGES = 32,   /* fewer are laundered before a child could help */
    HOLD_POLLS = 100, /* two seconds */
    DEVICE_BYTES = 24,
    /* Of the kernel's for background requests, on a small machine with an unprivileged daemon. */
    FEWEST_SLOTS = 64,
};

/* ---- The child ---- */

static void format_device(char text[DEVICE_BYTES], dev_t device)
{
    snprintf(text, DEVICE_BYTES, "%" PRIu64, (uint64_t)device);
}

/* Another filesystem may have been mounted on top. */
int flusher_main(const char *mountpoint, const char *device)
{
    struct stat root;
    char found[DEVICE_BYTES] = "";
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    int fd = open(mountpoint, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return 1;
    if (fstat(fd, &root) == 0)
        format_device(found, root.st_dev);
    bool synced = strcmp(found, device) == 0 && syncfs(fd) == 0;
    close(fd);
    return synced ? 0 : 1;
}

static bool spawn_child(struct mount *m)
{
    char name[] = FLUSHER_NAME, device[DEVICE_BYTES];
    char *argv[] = {name, m->mountpoint, device, NULL};
    format_device(device, m->device);
    int status = ledger_updates_spawn(m, argv, -1, &m->pages->flusher.child);
    if (status == 0 && m->ledger)
        m->ledger->head->flusher = (uint64_t)m->pages->flusher.child;
    return status == 0;
}

/* ---- States ---- */

static void release_held(struct flusher *f)
{
    if (f->state != FLUSHER_STARTING)
        return;
    struct request *r = f->held;
    f->held = NULL;
    f->state = FLUSHER_SYNCING;
    flow_resume(r);
}

static void become_idle(struct mount *m)
{
    release_held(&m->pages->flusher);
    timer_stop(&m->pages->flusher.poll);
    m->pages->flusher.state = FLUSHER_IDLE;
    mount_ran(m);
}

static void on_poll(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct pages_layer, flusher.poll)->mount;
    struct flusher *f = &m->pages->flusher;
    if (waitpid(f->child, NULL, WNOHANG) != 0) {
        become_idle(m);
        return;
    }
    timer_start(m->timers, timer, TIMER_20_MS);
    if (++f->polls == HOLD_POLLS)
        release_held(f);
}

static void hold(struct request *r)
{
    debug_assert(!r->mount->pages->flusher.held);
    struct mount *m = r->mount;
    struct flusher *f = &m->pages->flusher;
    request_keep_data(r);
    f->held = r;
    f->state = FLUSHER_STARTING;
    f->polls = 0;
    f->poll.expired = on_poll;
    timer_start(m->timers, &f->poll, TIMER_20_MS);
    m->running++;
}

void flusher_note_opendir(struct mount *m, pid_t thread)
{
    if (thread == m->pages->flusher.child)
        release_held(&m->pages->flusher);
}

/* The child is not waited for: it may sleep until the connection is closed. */
void flusher_leave(struct mount *m)
{
    debug_assert_thread("loop");
    if (m->pages->flusher.state == FLUSHER_IDLE)
        return;
    kill(m->pages->flusher.child, SIGKILL);
    become_idle(m);
}

/* ---- Writeback ---- */

void flusher_note_answered(struct request *r)
{
    count_down(r->mount->pages->flusher.writebacks);
    r->mount->pages->flusher.answered++;
}

static void extend_run(struct flusher *f, const struct request *r)
{
    bool continues = f->writebacks == 0 && r->bytes <= (size_t)getpagesize() &&
                     (r->nodeid != f->run_nodeid || r->offset > f->run_offset);
    f->run_pages = continues ? f->run_pages + 1 : 1;
    f->run_nodeid = r->nodeid;
    f->run_offset = r->offset;
}

void flusher_admit(struct request *r)
{
    debug_assert_thread("loop");
    struct flusher *f = &r->mount->pages->flusher;
    extend_run(f, r);
    if (++f->writebacks > f->peak)
        f->peak = f->writebacks;
    /* Ever more rarely, since an earlier child has not helped. */
    bool is_due = f->run_pages >= RUN_PAGES && (f->run_pages & (f->run_pages - 1)) == 0;
    if (is_due && f->state == FLUSHER_IDLE && spawn_child(r->mount))
        hold(r);
    else
        flow_resume(r);
}

void flusher_note_fsync(struct mount *m)
{
    m->pages->flusher.run_pages = 0;
}

/* ---- Waiting for writeback ---- */

/* Whether a WRITE that the round waits for is not answered yet. */
static bool has_writeback(const struct flusher_wait *w)
{
    const struct mount *m = w->mount;
    if (m->pages->flusher.writebacks == 0)
        return false;
    list_for_each_entry (const struct request, r, &m->requests->watchdog.live, in_watchdog)
        if (r->fi.writepage && r->since_us <= w->read_us && (!w->nodeid || r->nodeid == w->nodeid))
            return true;
    return false;
}

static void begin_round(struct flusher_wait *w, enum timer_delay delay)
{
    struct mount *m = w->mount;
    w->answered = m->pages->flusher.answered;
    w->ended = m->intake.count - m->requests->watchdog.live_count;
    w->read_us = 0;
    timer_start(m->timers, &w->timer, delay);
}

/* Any request of the round may have had a slot. */
static bool may_have_been_full(const struct flusher_wait *w)
{
    const struct flusher *f = &w->mount->pages->flusher;
    return f->answered - w->answered + f->writebacks >= FEWEST_SLOTS &&
           w->mount->intake.count - w->ended >= f->peak;
}

static void await_writes(struct timer *timer)
{
    struct flusher_wait *w = map_entry(timer, struct flusher_wait, timer);
    if (!w->read_us) {
        w->read_us = clock_mono_us();
        w->was_full = may_have_been_full(w);
    }
    if (has_writeback(w))
        timer_start(w->mount->timers, timer, TIMER_10_MS);
    else if (w->was_full && w->read_us < w->until_us)
        begin_round(w, TIMER_150_US);
    else
        w->done(w);
}

void flusher_await(struct mount *m, struct flusher_wait *wait, uint64_t nodeid,
                   void (*done)(struct flusher_wait *wait))
{
    debug_assert_thread("loop");
    *wait = (struct flusher_wait){.mount = m,
                                  .done = done,
                                  .nodeid = nodeid,
                                  .timer = {.expired = await_writes, .behind_requests = true},
                                  .until_us = clock_mono_us() + 1000 * request_deadline_ms(m)};
    begin_round(wait, TIMER_NOW);
}
