/* SPDX-License-Identifier: MIT */
#include "http/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "base/stretch.h"
#include "base/text.h"
#include "base/thread.h"
#include "host/mountinfo.h"
#include "http/client_limits.h"

enum { IDLE_US = 1000 * 1000 };

struct lane {
    unsigned deadline_ms;
    unsigned slots;
    unsigned running; /* including the abandoned calls */
    unsigned abandoned;
    pthread_cond_t has_slot;
};

enum call_state { CALL_RUNNING, CALL_DONE, CALL_ABANDONED };

/* The caller frees a call that is done, its thread one that was abandoned. */
struct call {
    enum call_state state;
    pthread_cond_t done;
    struct lane *lane;
    mount_fn *run;
    void *argument;
    void (*release)(void *argument);
    struct reply reply;
};

/* A thread between two calls; on its stack. */
struct worker {
    struct list_link link;
    pthread_cond_t has_call;
    struct call *call;
};

static const char *mount_path;
static int mount_changes;                                /* mountinfo, only to be polled */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* lanes, calls and workers */
static _Atomic bool leaderless;
static struct list idle; /* the latest is used first, so that the others time out */
static struct lane lanes[MOUNT_LANES] = {
    [MOUNT_STATUS] = {LIMIT_STATUS_MS, LIMIT_READS, .has_slot = PTHREAD_COND_INITIALIZER},
    [MOUNT_KEYS] = {LIMIT_KEYS_MS, LIMIT_READS, .has_slot = PTHREAD_COND_INITIALIZER},
    [MOUNT_WRITES] = {LIMIT_KEYS_MS, LIMIT_WRITES, .has_slot = PTHREAD_COND_INITIALIZER},
    [MOUNT_RENEWALS] = {LIMIT_KEYS_MS, LIMIT_RENEWALS, .has_slot = PTHREAD_COND_INITIALIZER},
};

void mount_init(const char *path)
{
    mount_path = path;
    mount_changes = open(MOUNTINFO_PATH, O_RDONLY | O_CLOEXEC);
    list_init(&idle);
    lanes[MOUNT_STATUS].deadline_ms = (unsigned)stretched(LIMIT_STATUS_MS);
}

const char *mount_point(void)
{
    return mount_path;
}

/* ---- On a call's thread ---- */

struct reply mount_failure(const char *name, int error)
{
    if (error == ENOTCONN || error == ECONNABORTED)
        return reply_line(503, "the daemon of %s has exited: start it again", mount_path);
    if (error == EACCES)
        return reply_line(503,
                          "raftfs-http's user may not enter %s: check the permissions of that "
                          "path, and that a daemon of another user has -o allow_other",
                          mount_path);
    return reply_line(503, "%s/%s: %s", mount_path, name, strerror(error));
}

/* 0 if this device's root is mounted as a raftfs, -ENOENT if not, or another -errno. */
static int find_device(dev_t device)
{
    struct mountinfo mounts;
    int status = mountinfo_open(&mounts);
    bool found = false;
    while (!found && mountinfo_next(&mounts))
        found = mounts.device == device && !mounts.root[0];
    mountinfo_close(&mounts);
    return status < 0 || found ? status : -ENOENT;
}

/* The same for a descriptor. Sends no FUSE request. A yes holds until any mount changes. */
static int check_root(int fd)
{
    static pthread_mutex_t known_lock = PTHREAD_MUTEX_INITIALIZER;
    static dev_t known;
    struct statx st;
    if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
        return -errno;
    if (st.stx_ino != 1) /* a subdirectory can hold an ordinary file named .status */
        return -ENOENT;
    dev_t device = makedev(st.stx_dev_major, st.stx_dev_minor);
    pthread_mutex_lock(&known_lock);
    struct pollfd changes = {.fd = mount_changes, .events = POLLPRI};
    int status = 0;
    if (mount_changes < 0 || poll(&changes, 1, 0) != 0 || device != known) {
        status = find_device(device);
        known = status == 0 ? device : 0;
    }
    pthread_mutex_unlock(&known_lock);
    return status;
}

int mount_open_root(void)
{
    int root = open(mount_path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return errno == ENOTDIR ? -ENOENT : -errno;
    int status = check_root(root);
    if (status < 0)
        close(root);
    return status < 0 ? status : root;
}

static struct reply run_on_root(const struct call *call)
{
    int root = mount_open_root();
    if (root == -ENOENT)
        return reply_line(503, "no raftfs is mounted at %s", mount_path);
    if (root < 0)
        return mount_failure("", -root);
    struct reply reply = call->run(root, call->argument);
    close(root);
    return reply;
}

static void free_call(struct call *call)
{
    pthread_cond_destroy(&call->done);
    memory_free(call);
}

/* Under the lock. */
static void finish(struct call *call)
{
    call->lane->running--;
    pthread_cond_signal(&call->lane->has_slot);
    if (call->state == CALL_ABANDONED) {
        call->lane->abandoned--;
        reply_free(&call->reply);
        call->release(call->argument);
        free_call(call);
    } else {
        call->state = CALL_DONE;
        pthread_cond_signal(&call->done);
    }
}

static void *run_calls(void *first)
{
    struct worker self = {.has_call = PTHREAD_COND_INITIALIZER, .call = first};
    while (self.call) {
        self.call->reply = run_on_root(self.call);
        uint64_t until_us = clock_mono_us() + IDLE_US;
        pthread_mutex_lock(&lock);
        finish(self.call);
        self.call = NULL;
        list_push_front(&idle, &self.link);
        while (!self.call && thread_wait_until(&self.has_call, &lock, until_us))
            continue;
        if (!self.call)
            list_remove(&self.link);
        pthread_mutex_unlock(&lock);
    }
    pthread_cond_destroy(&self.has_call);
    return NULL;
}

int mount_read_facts(int root, struct facts *facts)
{
    int fd = openat(root, ".status", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int status = facts_read(fd, facts) ? 0 : -errno;
    close(fd);
    return status;
}

int mount_read_metrics(int root, struct array *out)
{
    int fd = openat(root, ".raft/metrics", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int status = text_read(out, fd, SIZE_MAX);
    close(fd);
    return status;
}

/* ---- On the caller's thread ---- */

void mount_set_leaderless(bool is_so)
{
    leaderless = is_so;
}

static struct reply late(const struct lane *lane)
{
    if (leaderless && lane != &lanes[MOUNT_STATUS])
        return reply_line(503, "No cluster leader within %u s: see /health",
                          lane->deadline_ms / 1000);
    return reply_line(503, "the mount %s does not answer within %u s: check its daemon", mount_path,
                      lane->deadline_ms / 1000);
}

static bool take_slot(struct lane *lane, uint64_t until_us)
{
    pthread_mutex_lock(&lock);
    while (lane->running == lane->slots && lane->abandoned < lane->slots &&
           thread_wait_until(&lane->has_slot, &lock, until_us))
        continue;
    bool taken = lane->running < lane->slots;
    lane->running += taken;
    pthread_mutex_unlock(&lock);
    return taken;
}

/* 0 or an errno. */
static int start(struct call *call)
{
    pthread_mutex_lock(&lock);
    struct worker *worker = list_entry(list_pop_front(&idle), struct worker, link);
    if (worker) {
        worker->call = call;
        pthread_cond_signal(&worker->has_call);
    }
    pthread_mutex_unlock(&lock);
    return worker ? 0 : thread_try_detached("call", run_calls, call);
}

/* False: the call is abandoned, and belongs to its thread. */
static bool await(struct call *call, uint64_t until_us)
{
    pthread_mutex_lock(&lock);
    while (call->state == CALL_RUNNING && thread_wait_until(&call->done, &lock, until_us))
        continue;
    bool done = call->state == CALL_DONE;
    if (!done) {
        call->state = CALL_ABANDONED;
        if (++call->lane->abandoned == call->lane->slots)
            pthread_cond_broadcast(&call->lane->has_slot);
    }
    pthread_mutex_unlock(&lock);
    return done;
}

struct reply mount_call_with(enum mount_lane which, mount_fn *run, void **argument,
                             void (*release)(void *argument))
{
    struct lane *lane = &lanes[which];
    uint64_t until_us = clock_mono_us() + (uint64_t)lane->deadline_ms * 1000;
    if (!take_slot(lane, until_us))
        return late(lane);
    struct call *call = memory_alloc(sizeof(*call));
    *call = (struct call){.done = PTHREAD_COND_INITIALIZER,
                          .lane = lane,
                          .run = run,
                          .argument = *argument,
                          .release = release};
    int error = start(call);
    if (error) {
        pthread_mutex_lock(&lock);
        lane->running--;
        pthread_cond_signal(&lane->has_slot);
        pthread_mutex_unlock(&lock);
        free_call(call);
        return reply_line(503, "raftfs-http cannot start a thread: %s", strerror(error));
    }
    if (!await(call, until_us)) {
        *argument = NULL;
        return late(lane);
    }
    struct reply reply = call->reply;
    free_call(call);
    return reply;
}

struct reply mount_call(enum mount_lane lane, mount_fn *run, void *argument, size_t bytes)
{
    void *copy = bytes ? memcpy(memory_alloc(bytes), argument, bytes) : NULL;
    struct reply reply = mount_call_with(lane, run, &copy, memory_free);
    if (copy && reply.status == 200)
        memcpy(argument, copy, bytes);
    memory_free(copy);
    return reply;
}
