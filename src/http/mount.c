/* SPDX-License-Identifier: MIT */
#include "http/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "http/client_limits.h"

enum { READ_BYTES = 64 * 1024 };

struct lane {
    unsigned deadline_ms;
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
    struct reply reply;
};

static const char *mount_path;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* lanes, and the states of calls */
static struct lane lanes[MOUNT_LANES] = {
    [MOUNT_STATUS] = {.deadline_ms = LIMIT_STATUS_MS, .has_slot = PTHREAD_COND_INITIALIZER},
    [MOUNT_KEYS] = {.deadline_ms = LIMIT_KEYS_MS, .has_slot = PTHREAD_COND_INITIALIZER},
};

void mount_init(const char *path)
{
    mount_path = path;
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

/* A line of mountinfo begins with ID PARENT MAJOR:MINOR ROOT, and has the type after " - ". */
static bool describes(const char *line, const char *device_and_root)
{
    const char *parent = strchr(line, ' '), *device = parent ? strchr(parent + 1, ' ') : NULL;
    return device && strncmp(device, device_and_root, strlen(device_and_root)) == 0 &&
           strstr(device, " - fuse.raftfs ");
}

/* 0 if it is the root of a raftfs, -ENOENT if not, or another -errno. Sends no FUSE request. */
static int check_root(int fd)
{
    struct statx st;
    char wanted[32], *line = NULL;
    size_t capacity = 0;
    int status = -ENOENT;
    if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) < 0)
        return -errno;
    if (st.stx_ino != 1) /* a subdirectory can hold an ordinary file named .status */
        return -ENOENT;
    snprintf(wanted, sizeof(wanted), " %u:%u / ", st.stx_dev_major, st.stx_dev_minor);
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    if (!mounts)
        return -errno;
    while (status < 0 && getline(&line, &capacity, mounts) > 0)
        if (describes(line, wanted))
            status = 0;
    free(line);
    fclose(mounts);
    return status;
}

static struct reply run_on_root(const struct call *call)
{
    int root = open(mount_path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    int status = root < 0 ? -errno : check_root(root);
    struct reply reply;
    if (status == 0)
        reply = call->run(root, call->argument);
    else if (status == -ENOENT || status == -ENOTDIR)
        reply = reply_line(503, "no raftfs is mounted at %s", mount_path);
    else
        reply = mount_failure("", -status);
    if (root >= 0)
        close(root);
    return reply;
}

static void free_call(struct call *call)
{
    pthread_cond_destroy(&call->done);
    memory_free(call->argument);
    memory_free(call);
}

static void *run_call(void *argument)
{
    struct call *call = argument;
    pthread_setname_np(pthread_self(), "call");
    call->reply = run_on_root(call);
    pthread_mutex_lock(&lock);
    call->lane->running--;
    pthread_cond_broadcast(&call->lane->has_slot);
    if (call->state == CALL_ABANDONED) {
        call->lane->abandoned--;
        reply_free(&call->reply);
        free_call(call);
    } else {
        call->state = CALL_DONE;
        pthread_cond_signal(&call->done);
    }
    pthread_mutex_unlock(&lock);
    return NULL;
}

int mount_read(int fd, struct array *out, size_t most)
{
    while (most > 0) {
        size_t wanted = most < READ_BYTES ? most : READ_BYTES;
        ssize_t got = read(fd, array_extend(out, wanted), wanted);
        out->bytes -= wanted;
        if (got <= 0)
            return got < 0 ? -errno : 0;
        out->bytes += (size_t)got;
        most -= (size_t)got;
    }
    return 0;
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
    int status = mount_read(fd, out, SIZE_MAX);
    close(fd);
    return status;
}

/* ---- On the caller's thread ---- */

static struct reply late(const struct lane *lane)
{
    return reply_line(503, "the mount %s does not answer within %u s: check its daemon", mount_path,
                      lane->deadline_ms / 1000);
}

static bool take_slot(struct lane *lane, uint64_t until_us)
{
    pthread_mutex_lock(&lock);
    while (lane->running == LIMIT_CALLS && lane->abandoned < LIMIT_CALLS &&
           thread_wait_until(&lane->has_slot, &lock, until_us))
        continue;
    bool taken = lane->running < LIMIT_CALLS;
    lane->running += taken;
    pthread_mutex_unlock(&lock);
    return taken;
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
        call->lane->abandoned++;
    }
    pthread_mutex_unlock(&lock);
    return done;
}

struct reply mount_call(enum mount_lane which, mount_fn *run, void *argument, size_t bytes)
{
    struct lane *lane = &lanes[which];
    uint64_t until_us = clock_mono_us() + (uint64_t)lane->deadline_ms * 1000;
    if (!take_slot(lane, until_us))
        return late(lane);
    struct call *call = memory_alloc(sizeof(*call));
    *call = (struct call){.done = PTHREAD_COND_INITIALIZER, .lane = lane, .run = run};
    if (bytes)
        call->argument = memcpy(memory_alloc(bytes), argument, bytes);
    pthread_t thread;
    int error = pthread_create(&thread, NULL, run_call, call);
    if (error) {
        pthread_mutex_lock(&lock);
        lane->running--;
        pthread_cond_broadcast(&lane->has_slot);
        pthread_mutex_unlock(&lock);
        free_call(call);
        return reply_line(503, "raftfs-http cannot start a thread: %s", strerror(error));
    }
    pthread_detach(thread);
    if (!await(call, until_us))
        return late(lane);
    struct reply reply = call->reply;
    if (bytes && reply.status == 200)
        memcpy(argument, call->argument, bytes);
    free_call(call);
    return reply;
}
