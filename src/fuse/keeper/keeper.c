/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/keeper.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "disk/file.h"
#include "formats/deadlines.h"
#include "fuse/keeper/ledger.h"
#include "fuse/keeper/protocol.h"
#include "fuse/keeper/spool.h"
#include "fuse/opcodes.h"

enum {
    TICK_MS = 1000,
    STUCK_TICK_MS = 20,
    STUCK_US = 1000 * 1000,
    SPARE_READS_US = 3 * 1000 * 1000,
    READS_PER_TICK = 64,
    REQUEST_BYTES = (1 << 20) + 4096, /* the kernel wants room for the largest WRITE */
};

struct keeper {
    const char *dir;
    bool is_standalone;
    bool is_interim;
    char kind;                 /* for the daemon: protocol.h */
    bool is_stopping;          /* it exits once it has no mount */
    struct keeper_parcel held; /* its socket, and its mount if it has one */
    uint64_t died_us;          /* when the daemon did; 0: it lives */
    uint64_t shown_us;     /* when a successor may last have begun to take the mount over; or 0 */
    bool is_stuck;         /* and that was logged */
    bool has_lost_changes; /* buffered ones, with the last mount */
};

static bool has_mount(const struct keeper *k)
{
    return k->held.fds[KEEPER_FUSE] >= 0;
}

static void close_mount(struct keeper *k, const char *why)
{
    if (why && k->died_us) {
        struct ledger *ledger = ledger_open(k->held.fds[KEEPER_LEDGER]);
        report_warn("closing the mount of %s: %s. Its open files and bind mounts get ENOTCONN",
                    k->dir, why);
        k->has_lost_changes = spool_report_losses(ledger, why);
        ledger_close(ledger);
    }
    keeper_close_fds(&k->held, KEEPER_FUSE);
    k->died_us = k->shown_us = 0;
    k->is_stuck = false;
}

static void take_mount(struct keeper *k, struct keeper_parcel *parcel)
{
    close_mount(k, NULL);
    k->has_lost_changes = false;
    for (enum keeper_fd i = KEEPER_FUSE; i < KEEPER_FDS; i++) {
        k->held.fds[i] = parcel->fds[i];
        parcel->fds[i] = -1;
    }
    k->held.message.device = parcel->message.device;
    k->held.message.linger_ms = parcel->message.linger_ms;
    if (parcel->message.lingered_ms)
        k->died_us = k->shown_us = clock_mono_us() - parcel->message.lingered_ms * 1000;
    if (has_mount(k))
        (void)send(k->held.fds[KEEPER_LINK], &k->kind, 1, MSG_NOSIGNAL | MSG_DONTWAIT);
}

/* ---- A daemon that is stuck ---- */

static bool may_hold_lock(const struct ledger_request *r)
{
    switch (r->in.opcode) {
    case FUSE_READ: /* the reply to a direct one may block (request/reply_threads.h) */
        return !(((const struct fuse_read_in *)(&r->in + 1))->read_flags & FUSE_READ_LOCKOWNER);
    case FUSE_OPEN:
        return ((const struct fuse_open_in *)(&r->in + 1))->flags & O_TRUNC;
    default:
        return !opcode_of(r->in.opcode)->holds_no_lock;
    }
}

static bool is_in_the_way(const struct ledger_head *head, const struct ledger_request *r,
                          bool spares_reads)
{
    if (r->in.pid && (r->in.pid == head->replayer || r->in.pid == head->flusher))
        return r->in.opcode != FUSE_RELEASE;
    return may_hold_lock(r) && !(spares_reads && ledger_is_repeatable(r));
}

/* False: the kernel no longer waits for it. The next daemon reports a writeback's failure. */
static bool answer_failure(int fuse_fd, struct ledger *ledger, const struct ledger_request *r)
{
    struct {
        struct fuse_out_header header;
        struct fuse_write_out body;
    } out = {.header = {.len = sizeof(out), .unique = r->in.unique}};
    if (ledger_keep_failure(ledger, r)) {
        out.body.size = ((const struct fuse_write_in *)(&r->in + 1))->size;
    } else {
        out.header.len = sizeof(out.header);
        out.header.error = ledger_failure(r);
    }
    return write(fuse_fd, &out, out.header.len) > 0;
}

/* True: it was failed. The others stay in the ledger, for the next daemon. */
static bool fail_request(int fuse_fd, struct ledger *ledger, struct ledger_request *r,
                         bool may_be_served, bool spares_reads)
{
    const bool stays = may_be_served && opcode_of(r->in.opcode)->removes_name;
    if (!ledger_needs_reply(r) || !is_in_the_way(ledger->head, r, spares_reads))
        return false;
    ledger_note_failure(ledger, r);
    if (stays) /* the next daemon must invalidate that name */
        ledger_publish(&r->attempt, LEDGER_FAILED);
    const bool was_pending = answer_failure(fuse_fd, ledger, r);
    if (was_pending && may_be_served)
        ledger_remove_opened(ledger, r);
    if (!stays)
        ledger_remove(ledger, LEDGER_REQUESTS, r);
    return was_pending;
}

/* Those that the daemon has read go first, and often suffice. */
static void fail_requests(int fuse_fd, struct ledger *ledger, bool spares_reads)
{
    static char request[REQUEST_BYTES];
    struct ledger_request *entry;
    bool has_failed = false;
    ledger_for_each (struct ledger_request, r, ledger, LEDGER_REQUESTS)
        has_failed = fail_request(fuse_fd, ledger, r, true, spares_reads) || has_failed;
    for (int i = 0; i < READS_PER_TICK && !has_failed; i++) {
        if (ledger_read(ledger, fuse_fd, request, sizeof(request), &entry) <= 0)
            return;
        if (entry)
            fail_request(fuse_fd, ledger, entry, false, spares_reads);
    }
}

/* ---- Lingering ---- */

/* A successor waits only for the daemon. Then it has the ledger, and frees the children itself. */
static bool must_free_children(const struct keeper *k)
{
    return (k->shown_us == 0 || k->shown_us + KEEPER_TAKEOVER_US < k->died_us) &&
           ledger_has_children(k->held.fds[KEEPER_LEDGER]);
}

/* Returns within how many ms to call again. */
static int linger(struct keeper *k, struct ledger **ledger)
{
    const uint64_t lingered_us = clock_mono_us() - k->died_us;
    const uint64_t limit_us =
        k->is_stopping || k->is_interim ? 0 : k->held.message.linger_ms * 1000;
    const bool has_exited = keeper_is_closed(k->held.fds[KEEPER_LINK], 0);
    if (!has_exited || (lingered_us < limit_us && must_free_children(k))) {
        if (lingered_us < STUCK_US)
            return STUCK_TICK_MS;
        if (!k->is_stuck) {
            report_warn("%sthe dead daemon of %s cannot exit: failing requests until it has",
                        has_exited ? "a child of " : "", k->dir);
            *ledger = ledger_open(k->held.fds[KEEPER_LEDGER]);
        }
        k->is_stuck = true;
        if (*ledger) { /* closing the mount would end nothing, since that daemon has it too */
            fail_requests(k->held.fds[KEEPER_FUSE], *ledger,
                          has_exited && lingered_us < SPARE_READS_US);
            return STUCK_TICK_MS;
        }
    }
    if (lingered_us >= limit_us) {
        close_mount(k, k->is_stopping  ? "the keeper is stopping"
                       : k->is_interim ? "raftfs-keeper@.service had not taken it"
                                       : "no daemon has come in time");
        return 0;
    }
    const uint64_t left_ms = (limit_us - lingered_us) / 1000 + 1;
    return left_ms < TICK_MS ? (int)left_ms : TICK_MS;
}

/* ---- The socket ---- */

static void close_socket(struct keeper *k)
{
    if (k->held.fds[KEEPER_LISTENER] < 0)
        return;
    char path[PATH_MAX];
    file_join(k->dir, KEEPER_SOCKET_NAME, path);
    if (keeper_socket_ino(k->dir) == k->held.message.socket_ino)
        unlink(path);
    close(k->held.fds[KEEPER_LISTENER]);
    k->held.fds[KEEPER_LISTENER] = -1;
}

static int claim_socket(struct keeper *k)
{
    struct keeper_parcel reply;
    int status = keeper_ask(k->dir, KEEPER_YIELD, &reply);
    if (status == -ECONNREFUSED && k->is_standalone)
        status = reply.fds[KEEPER_LISTENER] = keeper_listen(k->dir, &reply.message.socket_ino);
    if (status < 0)
        return status;
    k->held.fds[KEEPER_LISTENER] = reply.fds[KEEPER_LISTENER];
    k->held.message.socket_ino = reply.message.socket_ino;
    take_mount(k, &reply);
    report_info("keeping the mounts of %s", k->dir);
    return 0;
}

static void check_socket(struct keeper *k)
{
    if (k->held.fds[KEEPER_LISTENER] >= 0 &&
        keeper_socket_ino(k->dir) == k->held.message.socket_ino)
        return;
    close_mount(k, "the keeper's socket was removed from that directory");
    close_socket(k);
    if (k->is_standalone)
        (void)claim_socket(k); /* or at the next tick */
}

static void answer(struct keeper *k, int caller, struct keeper_parcel *request)
{
    const uint64_t verb = request->message.verb;
    if (verb == KEEPER_KEEP) {
        take_mount(k, request);
        return;
    }
    if (verb != KEEPER_SHOW && verb != KEEPER_DROP && verb != KEEPER_YIELD)
        return;
    if (verb == KEEPER_DROP)
        close_mount(k, NULL);
    if (verb == KEEPER_DROP && !k->is_standalone)
        close_socket(k); /* before the caller may want another keeper */
    k->shown_us = clock_mono_us();
    struct keeper_parcel reply = k->held;
    reply.message.lingered_ms = k->died_us ? (clock_mono_us() - k->died_us) / 1000 + 1 : 0;
    if (verb != KEEPER_YIELD)
        reply.fds[KEEPER_LISTENER] = -1;
    if (keeper_send(caller, &reply) < 0 || verb != KEEPER_YIELD)
        return;
    report_info("another keeper has taken over %s", k->dir);
    close_mount(k, NULL);
    keeper_close_fds(&k->held, KEEPER_LISTENER);
    k->is_stopping = true;
}

static void take_call(struct keeper *k)
{
    struct keeper_parcel request;
    int caller = keeper_accept(k->held.fds[KEEPER_LISTENER]);
    if (caller < 0)
        return;
    if (keeper_receive(caller, &request) == 0)
        answer(k, caller, &request);
    keeper_close_fds(&request, KEEPER_LISTENER);
    close(caller);
}

/* ---- The whole ---- */

/* As process 1 of a container it would ignore a signal that it does not take itself. */
static int open_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigprocmask(SIG_SETMASK, &signals, NULL);
    const int ignored[] = {SIGPIPE, SIGHUP, SIGUSR1, SIGUSR2}; /* meant for the daemon */
    for (size_t i = 0; i < sizeof(ignored) / sizeof(ignored[0]); i++)
        signal(ignored[i], SIG_IGN);
    return signalfd(-1, &signals, SFD_CLOEXEC);
}

static void wait_for_event(struct keeper *k, int signals, int ms)
{
    enum { UNMOUNT, DEATH, SIGNAL, CALL, EVENTS };
    struct pollfd events[EVENTS] = {
        [UNMOUNT] = {.fd = k->held.fds[KEEPER_FUSE]},
        [DEATH] = {.fd = k->died_us ? -1 : k->held.fds[KEEPER_LIFELINE]},
        [SIGNAL] = {.fd = k->is_stopping ? -1 : signals, .events = POLLIN},
        [CALL] = {.fd = k->held.fds[KEEPER_LISTENER], .events = POLLIN}};
    poll(events, EVENTS, ms);
    if (events[UNMOUNT].revents) {
        close_mount(k, "it was unmounted");
    } else if (events[DEATH].revents) {
        k->died_us = clock_mono_us();
        if (!k->is_interim)
            report_info("the daemon of %s has exited or restarts; its mount waits %" PRIu64 " s",
                        k->dir, k->held.message.linger_ms / 1000);
    } else if (events[SIGNAL].revents) {
        k->is_stopping = true;
    } else if (events[CALL].revents) {
        take_call(k);
    } else {
        check_socket(k);
    }
}

static int run(struct keeper *k, int signals)
{
    struct ledger *ledger = NULL; /* while the daemon is stuck */
    for (int ms = TICK_MS;;) {
        wait_for_event(k, signals, ms);
        if (!k->is_stuck) {
            ledger_close(ledger);
            ledger = NULL;
        }
        ms = k->died_us ? linger(k, &ledger) : TICK_MS;
        if (has_mount(k) ? k->is_stopping && !k->died_us : k->is_stopping || !k->is_standalone)
            break;
    }
    ledger_close(ledger);
    close_socket(k); /* before a daemon that runs learns that it needs another keeper */
    close_mount(k, NULL);
    return k->has_lost_changes;
}

/* A pipe or a terminal may have a reader that waits for the daemon's end. */
static void detach_output(void)
{
    struct stat st;
    if (fstat(STDERR_FILENO, &st) == 0 && (S_ISREG(st.st_mode) || S_ISSOCK(st.st_mode)))
        return;
    report_to_syslog();
    dup2(STDOUT_FILENO, STDERR_FILENO);
}

int keeper_main_own(const char *dir, const char *socket_ino, bool is_interim)
{
    struct keeper k = {
        .dir = dir, .is_interim = is_interim, .kind = KEEPER_IS_OWN, .held = keeper_parcel(0)};
    pid_t child = fork(); /* so that no daemon has to wait for it */
    if (child != 0)
        return child < 0;
    setsid();
    prctl(PR_SET_NAME, KEEPER_NAME);
    report_set_node("keeper");
    detach_output();
    report_start_writer();
    k.held.fds[KEEPER_LISTENER] = STDIN_FILENO;
    k.held.message.socket_ino = strtoull(socket_ino, NULL, 10);
    return chdir("/") < 0 ? 1 : run(&k, open_signals());
}

int keeper_main_standalone(const char *dir)
{
    struct keeper k = {
        .dir = dir, .is_standalone = true, .kind = KEEPER_IS_STANDALONE, .held = keeper_parcel(0)};
    const int signals = open_signals();
    prctl(PR_SET_NAME, KEEPER_NAME);
    report_set_node("keeper");
    report_start_writer();
    int status = mkdir(dir, 0700) < 0 && errno != EEXIST ? -errno : claim_socket(&k);
    if (status == 0 || (status == -EADDRINUSE && keeper_socket_ino(dir)))
        return run(&k, signals);
    report_error("cannot listen on %s/" KEEPER_SOCKET_NAME ": %s. Give --keeper the daemon's -data "
                 "directory, and run both as the same user",
                 dir, strerror(-status));
    return 1;
}

int keeper_main_of_unit(void)
{
    char dir[PATH_MAX] = "";
    struct keeper k = {.dir = dir, .kind = KEEPER_IS_STANDALONE, .held = keeper_parcel(0)};
    const int signals = open_signals();
    prctl(PR_SET_NAME, KEEPER_NAME);
    report_set_node("keeper");
    if (recv(STDIN_FILENO, dir, sizeof(dir) - 1, MSG_DONTWAIT) <= 0) {
        report_error("no daemon has asked for this keeper: raftfs@.service starts it as needed");
        return 1;
    }
    int status = claim_socket(&k);
    if (status == 0)
        return run(&k, signals);
    if (status == -ECONNREFUSED) /* the mount has ended meanwhile */
        return 0;
    report_error("cannot take the mount from %s/" KEEPER_SOCKET_NAME ": %s. Run this unit as the "
                 "daemon's user",
                 dir, strerror(-status));
    return 1;
}
