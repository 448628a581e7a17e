/* SPDX-License-Identifier: MIT */
#include "ctl/keys/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "access/fd_wait.h"
#include "base/clock.h"
#include "base/thread.h"
#include "ctl/ctl.h"
#include "ctl/keys/job_tree.h"
#include "formats/deadlines.h"

enum {
    CHECK_MS = 100,
    GRACE_MS = 250,
    POLL_MS = 50,
    SEARCH_MS = 1000,
    CANNOT_RUN = 126, /* as shells say it */
    NO_SUCH_COMMAND = 127,
};

/* The checking thread outlives supervisor_run(). */
static struct {
    int fd;
    _Atomic(int64_t) confirmed_ms; /* when the last check that passed began */
    atomic_int error;              /* why the lock is lost, or 0 */
} lock;

struct job {
    pid_t pid; /* also its process group */
    long lease_ms;
    sigset_t signals; /* that the supervisor waits for */
    int terminal;     /* or -1 */
    bool ended;
    int status; /* waitpid(2)'s */
};

/* The leader's clock goes on while this machine is suspended. */
static int64_t now_ms(void)
{
    return (int64_t)(clock_boot_us() / 1000);
}

/* ---- Checking the lock ---- */

/* Without a quorum nothing is known yet: the main thread's deadline decides. */
static void check(void)
{
    struct flock query = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    int64_t began_ms = now_ms();
    if (fcntl(lock.fd, F_GETLK, &query) == 0)
        lock.confirmed_ms = began_ms;
    else if (errno != ETIMEDOUT && errno != EINTR)
        lock.error = errno;
}

static void *keep_checking(void *unused)
{
    (void)unused;
    while (!lock.error) {
        fd_wait(&(struct pollfd){.fd = lock.fd}, 1, CHECK_MS); /* returns when the daemon dies */
        check();
    }
    kill(getpid(), SIGCHLD); /* wakes the main thread */
    return NULL;
}

/* The lock may be old already: a grant takes a while to arrive, and so does SIGCONT. */
static bool confirm(long lease_ms)
{
    int64_t began_ms = now_ms();
    do {
        check();
        if (!lock.error && now_ms() < lock.confirmed_ms + lease_ms / 2)
            return true;
    } while (!lock.error && now_ms() < began_ms + lease_ms && poll(NULL, 0, CHECK_MS) <= 0);
    return false;
}

/* ---- The command ---- */

static void run_command(char **command, const sigset_t *mask, pid_t supervisor)
{
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != supervisor)
        _exit(CTL_FAILED);
    sigprocmask(SIG_SETMASK, mask, NULL);
    execvp(*command, command);
    _exit(ctl_fail(errno == ENOENT ? NO_SUCH_COMMAND : CANNOT_RUN, "%s: %s", *command,
                   strerror(errno)));
}

static bool start(struct job *job, char **command)
{
    static const int awaited[] = {SIGCHLD, SIGHUP,  SIGINT,  SIGQUIT, SIGTERM,  SIGUSR1,
                                  SIGUSR2, SIGALRM, SIGTSTP, SIGTTOU, SIGWINCH, SIGCONT};
    sigset_t before;
    pid_t supervisor = getpid();
    sigemptyset(&job->signals);
    for (size_t i = 0; i < sizeof(awaited) / sizeof(awaited[0]); i++)
        sigaddset(&job->signals, awaited[i]);
    prctl(PR_SET_CHILD_SUBREAPER, 1); /* so that orphans can still be found */
    sigprocmask(SIG_BLOCK, &job->signals, &before);
    job->pid = fork();
    if (job->pid == 0)
        run_command(command, &before, supervisor);
    if (job->pid > 0)
        setpgid(job->pid, job->pid);
    return job->pid > 0;
}

static bool pass_terminal(const struct job *job, pid_t from, pid_t to)
{
    return job->terminal >= 0 && tcgetpgrp(job->terminal) == from &&
           tcsetpgrp(job->terminal, to) == 0;
}

/* The terminal is handed over only on demand, because a pipeline may need it: `... | less`. */
static void on_stopped(struct job *job, int signal)
{
    bool wants_terminal = signal == SIGTTIN || signal == SIGTTOU;
    if (signal == SIGSTOP)
        return; /* its sender will continue it */
    if (!wants_terminal || !pass_terminal(job, getpgrp(), job->pid)) {
        pass_terminal(job, job->pid, getpgrp());
        raise(SIGSTOP);
        if (!confirm(job->lease_ms))
            return;
    }
    kill(-job->pid, SIGCONT);
}

/* Returns at the latest after `ms`. */
static void await_signal(struct job *job, int64_t ms)
{
    int status;
    struct timespec timeout = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
    int signal = sigtimedwait(&job->signals, NULL, &timeout);
    if (signal > 0 && signal != SIGCHLD)
        kill(-job->pid, signal);
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
        if (pid == job->pid && WIFSTOPPED(status)) {
            on_stopped(job, WSTOPSIG(status));
        } else if (pid == job->pid) {
            job->ended = true;
            job->status = status;
        }
    }
}

/* The killing thread outlives terminate(). */
static struct {
    pid_t group;
    int64_t at_ms;
} killing;

static void *kill_on_time(void *unused)
{
    (void)unused;
    for (int64_t left_ms; (left_ms = killing.at_ms - now_ms()) > 0;)
        poll(nullptr, 0, left_ms < POLL_MS ? (int)left_ms : POLL_MS);
    job_tree_kill_promptly(killing.group);
    return nullptr;
}

/*
 * A search of /proc may outlast the lease, so another thread keeps the deadline. Without one there
 * is no grace period. The last search is for what was forked during the one before.
 */
static void terminate(const struct job *job)
{
    killing.group = job->pid;
    killing.at_ms =
        lock.error ? now_ms() + GRACE_MS : lock.confirmed_ms + TRUSTED_LEASE(job->lease_ms);
    if (now_ms() < killing.at_ms && thread_try_detached("killer", kill_on_time, nullptr) == 0) {
        job_tree_signal(job->pid, SIGTERM);
        kill(-job->pid, SIGCONT);
        while (now_ms() < killing.at_ms && job_tree_signal(job->pid, 0) > 0)
            poll(NULL, 0, POLL_MS);
    }
    job_tree_kill_promptly(job->pid);
    if (job_tree_signal(job->pid, SIGKILL) > 0)
        job_tree_signal(job->pid, SIGKILL);
}

static bool is_certain(const struct job *job)
{
    return !lock.error && now_ms() < lock.confirmed_ms + job->lease_ms * 2 / 3;
}

static void start_checking(void)
{
    int error = thread_try_detached("checker", keep_checking, NULL);
    if (error)
        lock.error = error;
}

/* Until the group is empty, or the lock is in doubt: then false. */
static bool await_group(struct job *job)
{
    while (is_certain(job)) {
        if (kill(-job->pid, 0) < 0)
            return true;
        await_signal(job, CHECK_MS / 2);
    }
    return false;
}

/* Zombies stay in the group until they are reaped, which a container's init may never do. */
static void *exit_with_group(void *job)
{
    while (job_tree_signal(((const struct job *)job)->pid, 0) > 0)
        poll(nullptr, 0, SEARCH_MS);
    _exit(0);
}

/* As a subreaper, this process has a child for as long as it has any descendant. */
static bool has_left_nothing(const struct job *job)
{
    pid_t child;
    do
        child = waitpid(-1, nullptr, WNOHANG);
    while (child > 0);
    return child < 0 && kill(-job->pid, 0) < 0;
}

/*
 * What the command has left running in its group keeps the lock; the caller need not wait, unless
 * no other process can supervise it. False: the lock has been lost meanwhile.
 */
static bool supervise_rest(struct job *job)
{
    pid_t copy = kill(-job->pid, 0) < 0 ? 1 : fork();
    if (copy > 0)
        return true;
    if (copy < 0) {
        ctl_fail(CTL_DONE,
                 "warning: cannot fork: %s; waiting for the processes that the command has left "
                 "running",
                 strerror(errno));
        return await_group(job);
    }
    setsid();
    for (int fd = 0; fd < lock.fd; fd++)
        close(fd);
    closefrom(lock.fd + 1);
    start_checking();
    (void)thread_try_detached("searcher", exit_with_group, job); /* else zombies keep the lock */
    if (!await_group(job))
        terminate(job);
    _exit(0);
}

static int report_loss(const char *path, const char *consequence)
{
    const char *cause = lock.error == 0     ? "no quorum has confirmed it in time"
                        : lock.error == EIO ? "its lease has ended, or the daemon is stopping"
                        : lock.error == ENOTCONN || lock.error == ECONNABORTED
                            ? "the daemon has exited"
                            : strerror(lock.error);
    return ctl_fail(CTL_LOCK_LOST, "lost the lock %s: %s; the command was %s", path, cause,
                    consequence);
}

static int end_like(int status)
{
    if (WIFEXITED(status))
        return WEXITSTATUS(status);
    sigset_t all;
    sigfillset(&all);
    setrlimit(RLIMIT_CORE, &(struct rlimit){0});
    signal(WTERMSIG(status), SIG_DFL);
    raise(WTERMSIG(status));
    pthread_sigmask(SIG_UNBLOCK, &all, NULL);
    return 128 + WTERMSIG(status);
}

/* The exit releases the lock, but neither waits for that nor learns of an error. */
static int end_when_durable(const struct job *job, int status_fd, const char *path)
{
    if (fsync(status_fd) == 0)
        return end_like(job->status);
    return ctl_fail(errno == ETIMEDOUT ? CTL_NO_QUORUM : CTL_FAILED,
                    "lock %s: the command has ended, but its changes may not be durable: %s", path,
                    errno == EIO ? "this node has lost buffered changes; see its log"
                                 : strerror(errno));
}

int supervisor_run(int fd, int status_fd, const char *path, long lease_ms, char **command)
{
    struct job job = {.lease_ms = lease_ms};
    lock.fd = fd;
    lock.confirmed_ms = -lease_ms;
    if (!confirm(lease_ms))
        return report_loss(path, "not run");
    if (!start(&job, command))
        return ctl_fail(CANNOT_RUN, "%s: %s", *command, strerror(errno));
    job.terminal = open("/dev/tty", O_RDWR | O_CLOEXEC);
    start_checking();
    while (!job.ended && is_certain(&job))
        await_signal(&job, CHECK_MS / 2);
    pass_terminal(&job, job.pid, getpgrp());
    /* A lock that is still held has never been lost. */
    bool held = job.ended && (is_certain(&job) || (has_left_nothing(&job) && confirm(lease_ms)));
    if (held && supervise_rest(&job))
        return end_when_durable(&job, status_fd, path);
    terminate(&job);
    return report_loss(path, "terminated");
}
