/* SPDX-License-Identifier: MIT */
/* The deadline of a stop, in a child in which no time has to pass. */
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "daemon/stop_deadline.h"

enum { PATIENCE_S = 60 };

unsigned __wrap_sleep(unsigned seconds);

unsigned __wrap_sleep(unsigned seconds)
{
    (void)seconds;
    return 0;
}

static void fill(int fd)
{
    fcntl(fd, F_SETFL, O_NONBLOCK);
    while (write(fd, "x", 1) == 1)
        continue;
    fcntl(fd, F_SETFL, 0);
}

/* Nothing reads its log. */
static void expect_exit(void (*stop)(void))
{
    int ends[2], status;
    assert_int_equal(pipe(ends), 0);
    fill(ends[1]);
    pid_t child = fork();
    if (child == 0) {
        dup2(ends[1], STDERR_FILENO);
        alarm(PATIENCE_S);
        stop();
        stop_deadline_init(1000);
        for (;;)
            pause();
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 1);
    close(ends[0]);
    close(ends[1]);
}

static void it_exits_although_nothing_reads_its_log(void **state)
{
    (void)state;
    expect_exit(stop_deadline_start);
}

static void leave_a_signal_pending(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    kill(getpid(), SIGTERM);
}

static void it_exits_although_the_main_thread_never_takes_the_signal(void **state)
{
    (void)state;
    expect_exit(leave_a_signal_pending);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_exits_although_nothing_reads_its_log),
        cmocka_unit_test(it_exits_although_the_main_thread_never_takes_the_signal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
