/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/report.h"
#include "base/thread.h"
#include "fuse/keeper/guard.h"
#include "fuse/keeper/keeper.h"
#include "fuse/keeper/lifeline.h"
#include "fuse/keeper/protocol.h"
#include "fuse/mount_types.h"
#include "host/degraded.h"
#include "host/service.h"

enum { CONFIRM_MS = 5000, RETRY_MS = 1000, NO_TETHER = 0, NO_KEEPER = 1 };

struct supervisor {
    struct supervisor_options options;
    struct lifeline lifeline;
    int lifeline_fd; /* the keeper's end */
    int stop_fd;
    char unit[SERVICE_NAME_BYTES]; /* the instance of raftfs@.service, or "" */
    pthread_t thread;
    enum { TETHER_GUARDS, TETHER_WATCHES, TETHER_RELEASED } state;

    /* The thread's, while it runs. */
    int link; /* -1: the mount is to be offered */
    bool is_guarded;
    struct guard *guard;
};

/* One of the last two enumerators, or the byte with which the keeper has confirmed. */
static atomic_int holder;

const char *supervisor_keeper_kind(void)
{
    const int now = holder;
    return now == NO_TETHER              ? "-"
           : now == NO_KEEPER            ? "none"
           : now == KEEPER_IS_STANDALONE ? "standalone"
                                         : "own";
}

/* ---- Offering ---- */

/* The journal's variable gives its lines their priority. */
static int spawn_keeper(const char *dir, int listener, uint64_t socket_ino, bool is_interim)
{
    char name[] = KEEPER_NAME, interim[] = "interim", number[24], journal[64];
    char *argv[] = {name, memory_strdup(dir), number, is_interim ? interim : NULL, NULL};
    const char *stream = getenv("JOURNAL_STREAM");
    char *environment[] = {stream ? journal : NULL, NULL};
    snprintf(number, sizeof(number), "%" PRIu64, socket_ino);
    snprintf(journal, sizeof(journal), "JOURNAL_STREAM=%s", stream ? stream : "");
    pid_t child;
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, listener, STDIN_FILENO);
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    int status = -posix_spawn(&child, "/proc/self/exe", &actions, NULL, argv, environment);
    posix_spawn_file_actions_destroy(&actions);
    memory_free(argv[1]);
    while (status == 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR)
        continue; /* it forks, and exits at once */
    return status;
}

/* An own keeper exits unless a call is waiting for it, so this connects first. */
static int start_keeper(const char *dir, bool is_interim)
{
    uint64_t socket_ino;
    int listener = keeper_listen(dir, &socket_ino);
    if (listener < 0)
        return listener;
    int socket = keeper_connect(dir), status = 0; /* may reach a keeper that replaced the socket */
    if (socket >= 0 && poll(&(struct pollfd){.fd = listener, .events = POLLIN}, 1, 0) != 0)
        status = spawn_keeper(dir, listener, socket_ino, is_interim);
    close(listener);
    if (status < 0)
        close(socket);
    return status < 0 ? status : socket;
}

static int send_mount(struct supervisor *t, int socket)
{
    struct keeper_parcel parcel = keeper_parcel(KEEPER_KEEP);
    int link[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, link) < 0)
        return -errno;
    parcel.message.device = t->options.device;
    parcel.message.linger_ms = t->options.linger_ms;
    parcel.fds[KEEPER_FUSE] = t->options.fuse_fd;
    parcel.fds[KEEPER_LEDGER] = t->options.ledger_fd;
    parcel.fds[KEEPER_LIFELINE] = t->lifeline_fd;
    parcel.fds[KEEPER_LINK] = link[1];
    t->link = link[0];
    int status = keeper_send(socket, &parcel); /* after a failure, the link is found closed */
    close(link[1]);
    return status;
}

static int offer(struct supervisor *t)
{
    int socket = keeper_connect(t->options.dir);
    if (socket == -ECONNREFUSED)
        socket = start_keeper(t->options.dir, t->unit[0]);
    if (socket < 0)
        return socket;
    int status = send_mount(t, socket);
    close(socket);
    return status;
}

/* ---- Watching ---- */

static void set_holder(struct supervisor *t, int now)
{
    if (now != NO_KEEPER) {
        guard_stop(t->guard);
        t->guard = NULL;
        degraded_clear(FEATURE_KEEPER);
    } else if (!t->is_guarded) {
        t->guard = guard_start(t->options.mountpoint);
    }
    t->is_guarded = now == NO_KEEPER;
    holder = now;
}

static void fail(struct supervisor *t, int status)
{
    set_holder(t, NO_KEEPER);
    degraded_set(
        FEATURE_KEEPER,
        "no keeper holds the mount, so it would not outlive a crash: %s/" KEEPER_SOCKET_NAME
        ": %s. Check that directory, and that its keeper runs as this user",
        t->options.dir, strerror(-status));
}

static bool needs_unit_keeper(const struct supervisor *t)
{
    return t->unit[0] && t->link >= 0 && holder == KEEPER_IS_OWN;
}

static void fail_unit(struct supervisor *t, int status)
{
    degraded_set(FEATURE_KEEPER,
                 "raftfs-keeper@%s.service has not taken the mount, so it would not outlive a "
                 "crash: %s. Run systemctl restart raftfs-keeper@%s.socket, and see the journal",
                 t->unit, strerror(-status), t->unit);
}

static bool is_unmounted(const struct supervisor *t)
{
    return keeper_is_closed(t->options.fuse_fd, 0);
}

/* An offer is confirmed, or the link changes. False: the thread is to exit. */
static bool step(struct supervisor *t, bool retries)
{
    const bool offers = t->link < 0, moves = needs_unit_keeper(t);
    int status = offers ? offer(t) : moves ? service_start_keeper(t->unit, t->options.dir) : 0;
    struct pollfd events[] = {{.fd = t->stop_fd, .events = POLLIN},
                              {.fd = t->link, .events = POLLIN}};
    int ready = poll(events, 2, status < 0 ? 0 : offers || moves ? CONFIRM_MS : -1);
    char kind;
    if (events[0].revents || ready < 0)
        return !events[0].revents;
    if (ready > 0 && read(t->link, &kind, 1) == 1) {
        set_holder(t, kind);
        return true;
    }
    if (ready > 0) {
        close(t->link);
        t->link = -1;
    }
    if (is_unmounted(t))
        return false;
    if (!offers && ready != 0) {
        set_holder(t, NO_KEEPER);
        report_info("the keeper has gone: looking for another");
        return true;
    }
    (moves ? fail_unit : fail)(t, status < 0 ? status : ready > 0 ? -ECONNRESET : -ETIMEDOUT);
    return !retries || poll(events, 1, RETRY_MS) <= 0;
}

static void *watch(void *supervisor)
{
    while (step(supervisor, true))
        continue;
    return NULL;
}

/* ---- The whole ---- */

static int start_watching(struct supervisor *t)
{
    int ends[2];
    t->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (t->stop_fd < 0 || pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    t->lifeline_fd = ends[0];
    int status = lifeline_hold(&t->lifeline, "lifeline", ends[1]);
    close(ends[1]);
    if (status < 0)
        return status;
    t->state = TETHER_WATCHES;
    holder = NO_KEEPER;
    service_instance(t->unit);
    step(t, false);
    if (needs_unit_keeper(t))
        step(t, false);
    thread_start(&t->thread, "tether", watch, t);
    return 0;
}

struct supervisor *supervisor_start(const struct supervisor_options *options)
{
    debug_assert_thread("main");
    struct supervisor *t = memory_alloc(sizeof(*t));
    *t = (struct supervisor){.options = *options, .link = -1, .stop_fd = -1, .lifeline_fd = -1};
    int status = options->ledger_fd >= 0 ? start_watching(t) : 0;
    if (status < 0)
        degraded_set(FEATURE_KEEPER,
                     "cannot prepare for a keeper: %s. The mount would not outlive a crash. Run "
                     "raftfsctl restart to try again",
                     strerror(-status));
    if (t->state == TETHER_GUARDS && options->dir)
        supervisor_dismiss(options->dir);
    if (t->state == TETHER_GUARDS)
        t->guard = guard_start(options->mountpoint);
    return t;
}

bool supervisor_holds(const struct supervisor *t)
{
    return t->state == TETHER_WATCHES && holder != NO_KEEPER;
}

static void stop_watching(struct supervisor *t)
{
    eventfd_write(t->stop_fd, 1);
    pthread_join(t->thread, NULL);
    degraded_clear(FEATURE_KEEPER);
    holder = NO_TETHER;
}

void supervisor_release(struct supervisor *t, bool is_mounted)
{
    debug_assert_thread("main");
    if (t->state != TETHER_WATCHES)
        return;
    stop_watching(t);
    t->state = TETHER_RELEASED;
    supervisor_dismiss(t->options.dir);
    if (is_mounted && !t->guard)
        t->guard = guard_start(t->options.mountpoint);
}

/* A released keeper that is frozen has not closed its descriptor, so the guard aborts then too. */
void supervisor_stop(struct supervisor *t, bool is_stuck)
{
    debug_assert_thread("main");
    const bool lingers = t->state == TETHER_WATCHES;
    if (lingers)
        stop_watching(t);
    if (t->state == TETHER_RELEASED || (is_stuck && !lingers))
        guard_abort(t->guard);
    else
        guard_stop(t->guard);
    if (t->link >= 0 && !(is_stuck && lingers))
        close(t->link);
    if (t->state != TETHER_GUARDS)
        lifeline_release(&t->lifeline);
    if (t->lifeline_fd >= 0)
        close(t->lifeline_fd);
    if (t->stop_fd >= 0)
        close(t->stop_fd);
    memory_free(t);
}

void supervisor_dismiss(const char *dir)
{
    struct keeper_parcel reply;
    (void)keeper_ask(dir, KEEPER_DROP, &reply); /* one that is late still finds the message */
    keeper_close_fds(&reply, KEEPER_LISTENER);
}
