/* SPDX-License-Identifier: MIT */
/* The deadline of a stop, in a child in which no time has to pass. */
#include <fcntl.h>
#include <setjmp.h>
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

static void it_exits_although_nothing_reads_its_log(void **state)
{
    (void)state;
    int ends[2], status;
    assert_int_equal(pipe(ends), 0);
    fill(ends[1]);
    pid_t child = fork();
    if (child == 0) {
        dup2(ends[1], STDERR_FILENO);
        alarm(PATIENCE_S);
        stop_deadline_start(1000);
        for (;;)
            pause();
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 1);
    close(ends[0]);
    close(ends[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(it_exits_although_nothing_reads_its_log)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
