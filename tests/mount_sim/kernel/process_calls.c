/* SPDX-License-Identifier: MIT */
/*
 * process_calls.c - the system calls by which a daemon asks about processes, or signals them.
 *
 * None reaches a process of this machine.
 */
#include <errno.h>
#include <linux/capability.h>
#include <linux/kcmp.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "kernel/proc_text.h"
#include "machine/daemon.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

enum { KCMP_SAME, KCMP_LESS, KCMP_GREATER };

static int fail_with(int status)
{
    errno = -status;
    return -1;
}

WRAP(int, tgkill, pid_t process, pid_t thread, int signal)
{
    const struct task *t = proc_find_task(thread);
    if (signal != 0)
        fail("simulator: tgkill() with a signal is not modelled");
    return t && t->process->id == process ? 0 : fail_with(-ESRCH);
}

/* A program has a handler for every signal but SIGKILL. */
WRAP(int, kill, pid_t process, int signal)
{
    struct task *t = task_find(process);
    struct daemon *daemon = t ? NULL : daemon_of_thread(process);
    if (!t && !daemon)
        return fail_with(-ESRCH);
    if (t && signal == SIGKILL)
        task_kill(t);
    else if (t && signal != 0)
        task_interrupt(t);
    else if (signal == SIGKILL)
        daemon_end(daemon);
    else if (signal != 0)
        fail("simulator: signal %d for a daemon is not modelled", signal);
    return 0;
}

WRAP(pid_t, getsid, pid_t thread)
{
    const struct task *t = proc_find_task(thread ? thread : gettid());
    return t ? t->process->session : fail_with(-ESRCH);
}

WRAP(pid_t, getpgid, pid_t thread)
{
    return __wrap_getsid(thread);
}

static long get_capabilities(const struct __user_cap_header_struct *header,
                             struct __user_cap_data_struct *data)
{
    const struct task *t = proc_find_task(header->pid ? header->pid : gettid());
    if (!t)
        return fail_with(-ESRCH);
    data[0].effective = t->process->user == 0 ? UINT32_MAX : 0;
    return 0;
}

static long compare(pid_t first, pid_t second, int type, int fd_in_first, int fd_in_second)
{
    const struct task *a = proc_find_task(first), *b = proc_find_task(second);
    if (!a || !b)
        return fail_with(-ESRCH);
    proc_await_unblocked(a);
    proc_await_unblocked(b);
    proc_await_exec(a);
    proc_await_exec(b);
    if (proc_is_closed(a, "fd") || proc_is_closed(b, "fd"))
        return fail_with(-EPERM);
    if (type == KCMP_FILES)
        return a->process == b->process ? KCMP_SAME : KCMP_LESS;
    const struct open_file *x = proc_file_of(a, fd_in_first), *y = proc_file_of(b, fd_in_second);
    if (!x || !y)
        return fail_with(-EBADF);
    return x == y ? KCMP_SAME : x->number < y->number ? KCMP_LESS : KCMP_GREATER;
}

/* No thread has a list, as in a Go program. */
static long get_robust_list(pid_t thread, void **head)
{
    const struct task *t = proc_find_task(thread);
    if (!t)
        return fail_with(-ESRCH);
    proc_await_exec(t);
    *head = nullptr;
    return 0;
}

/* NOLINTBEGIN(performance-no-int-to-ptr): the arguments of syscall(2) */
WRAP(long, syscall, long number, long a, long b, long c, long d, long e)
{
    if (number == SYS_writev)
        return writev((int)a, (const struct iovec *)b, (int)c);
    if (number == SYS_capget)
        return get_capabilities((const void *)a, (void *)b);
    if (number == SYS_get_robust_list)
        return get_robust_list((pid_t)a, (void **)b);
    if (number == SYS_kcmp && ((int)c == KCMP_FILE || (int)c == KCMP_FILES))
        return compare((pid_t)a, (pid_t)b, (int)c, (int)d, (int)e);
    fail("simulator: system call %ld is not modelled", number);
}
/* NOLINTEND(performance-no-int-to-ptr) */
