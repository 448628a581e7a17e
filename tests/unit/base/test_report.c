/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/histogram.h"
#include "base/report.h"

/* What is reported while standard error is a file, which is the journal, or another one is. */
static void reported(bool journal, char out[256])
{
    FILE *file = tmpfile();
    int kept = dup(STDERR_FILENO);
    struct stat stat;
    char stream[64];
    assert_non_null(file);
    fstat(fileno(file), &stat);
    snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t)stat.st_dev,
             (uintmax_t)stat.st_ino + !journal);
    setenv("JOURNAL_STREAM", stream, 1);
    dup2(fileno(file), STDERR_FILENO);
    report_debug("connected");
    report_info("serves");
    report_warn("a disk is %s", "full");
    report_error("a disk is broken");
    dup2(kept, STDERR_FILENO);
    close(kept);
    unsetenv("JOURNAL_STREAM");
    rewind(file);
    out[fread(out, 1, 255, file)] = '\0';
    fclose(file);
}

static void the_journal_is_told_priorities(void **state)
{
    (void)state;
    char text[256];
    struct report_counts before = report_counts();
    reported(true, text);
    assert_string_equal(text, "<6>raftfs: serves\n"
                              "<4>raftfs: warning: a disk is full\n"
                              "<3>raftfs: a disk is broken\n");
    reported(false, text);
    for (char *at = text; *at; at++)
        if (*at >= '0' && *at <= '9')
            *at = '0';
    assert_string_equal(text, "0000-00-00T00:00:00.000Z raftfs: info: serves\n"
                              "0000-00-00T00:00:00.000Z raftfs: warning: a disk is full\n"
                              "0000-00-00T00:00:00.000Z raftfs: error: a disk is broken\n");
    assert_int_equal(report_counts().warnings, before.warnings + 2);
    assert_int_equal(report_counts().errors, before.errors + 2);
}

static void debug_lines_appear_only_when_enabled(void **state)
{
    (void)state;
    char text[256];
    report_set_debug(true);
    reported(true, text);
    assert_non_null(strstr(text, "<7>raftfs: connected\n"));
    reported(false, text);
    assert_non_null(strstr(text, "Z raftfs: debug: connected\n"));
    report_set_debug(false);
    reported(false, text);
    assert_null(strstr(text, "connected"));
}

static void a_fault_is_reported_once_a_minute(void **state)
{
    (void)state;
    uint64_t reported_us = 0;
    assert_true(report_is_due(&reported_us));
    assert_false(report_is_due(&reported_us));
    reported_us = clock_mono_us() - 59 * 1000000;
    assert_false(report_is_due(&reported_us));
    reported_us = clock_mono_us() - 61 * 1000000;
    assert_true(report_is_due(&reported_us));
    assert_false(report_is_due(&reported_us));
}

/* ---- A blocked log, in a child ---- */

enum { LINES = 5000, PATIENCE_S = 60 };

static void fill(int fd)
{
    fcntl(fd, F_SETFL, O_NONBLOCK);
    while (write(fd, "\n", 1) == 1)
        continue;
    fcntl(fd, F_SETFL, 0);
}

static pid_t fork_with_log(int fd)
{
    pid_t child = fork();
    if (child == 0) {
        dup2(fd, STDERR_FILENO);
        alarm(PATIENCE_S);
    }
    return child;
}

static int status_of(pid_t child)
{
    int status;
    assert_int_equal(waitpid(child, &status, 0), child);
    return status;
}

/* Each line arrives, in order, or is counted. ends[1] is blocked until the child has stopped. */
static void expect_gap(const int ends[2], bool has_writer)
{
    int flags = fcntl(ends[1], F_GETFL), status, next = 0, number, missing = 0;
    char line[256];
    pid_t child = fork_with_log(ends[1]);
    if (child == 0) {
        if (has_writer)
            report_start_writer();
        for (int i = 0; i < LINES; i++)
            report_info("line %d of many", i);
        raise(SIGSTOP);
        if (has_writer)
            pause(); /* until it is killed */
        report_info("a later line");
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, WUNTRACED), child);
    assert_true(WIFSTOPPED(status));
    assert_int_equal(fcntl(ends[1], F_GETFL), flags);
    tcflow(ends[1], TCOON);
    fcntl(ends[0], F_SETFL, O_NONBLOCK);
    while (read(ends[0], line, sizeof(line)) > 0)
        continue;
    fcntl(ends[0], F_SETFL, 0);
    close(ends[1]);
    kill(child, SIGCONT);
    FILE *log = fdopen(ends[0], "r");
    while (!missing && fgets(line, sizeof(line), log)) {
        if (sscanf(line, "%*s raftfs: info: line %d", &number) == 1)
            assert_int_equal(number, next++);
        sscanf(line, "%*s raftfs: warning: dropped %d log lines", &missing);
    }
    kill(child, SIGKILL);
    status_of(child);
    fclose(log);
    assert_true(missing > 0 && (next > 0) == has_writer);
    assert_int_equal(next + missing, LINES);
}

static void a_full_pipe_loses_lines_and_says_so(void **state)
{
    (void)state;
    int ends[2];
    for (int variant = 0; variant < 3; variant++) {
        assert_int_equal(pipe(ends), 0);
        fill(ends[1]);
        fcntl(ends[1], F_SETFL, variant == 2 ? O_NONBLOCK : 0);
        expect_gap(ends, variant > 0);
    }
}

static void so_does_a_full_socket(void **state)
{
    (void)state;
    int ends[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    fill(ends[1]);
    expect_gap(ends, true);
}

static void so_does_a_stopped_terminal(void **state)
{
    (void)state;
    int ends[2] = {posix_openpt(O_RDWR | O_NOCTTY)};
    assert_int_equal(unlockpt(ends[0]), 0);
    ends[1] = open(ptsname(ends[0]), O_RDWR | O_NOCTTY);
    assert_int_equal(tcflow(ends[1], TCOOFF), 0);
    expect_gap(ends, true);
}

static void end_by_exit(void)
{
    report_set_debug(true);
    report_debug("last words"); /* the caller does not wait for such a line */
    exit(3);
}

static void end_by_fatal(void)
{
    report_fatal("last words");
}

static void end_by_assertion(void)
{
    setrlimit(RLIMIT_CORE, &(struct rlimit){0});
    signal(SIGABRT, SIG_DFL);
    assert(!"last words");
}

static void end_in_a_forked_child(void)
{
    int status = 0;
    if (fork() == 0)
        end_by_fatal();
    wait(&status);
    _exit(WEXITSTATUS(status));
}

static void last_words_arrive_but_do_not_prevent_the_end(void **state)
{
    (void)state;
    void (*const endings[])(void) = {end_by_exit, end_by_fatal, end_by_assertion,
                                     end_in_a_forked_child};
    const int statuses[] = {W_EXITCODE(3, 0), W_EXITCODE(1, 0), SIGABRT, W_EXITCODE(1, 0)};
    fflush(NULL);
    for (int i = 0; i < 8; i++) {
        int ends[2];
        char text[512] = "";
        bool blocked = i % 2;
        assert_int_equal(pipe(ends), 0);
        if (blocked)
            fill(ends[1]);
        pid_t child = fork_with_log(ends[1]);
        if (child == 0) {
            report_start_writer();
            endings[i / 2]();
        }
        close(ends[1]);
        assert_int_equal(status_of(child) & ~WCOREFLAG, statuses[i / 2]);
        assert_true(read(ends[0], text, sizeof(text) - 1) > 0);
        assert_true(blocked || strstr(text, "last words"));
        close(ends[0]);
    }
}

static void a_bucket_counts_up_to_its_limit(void **state)
{
    (void)state;
    struct histogram h = {0};
    histogram_add(&h, 0);
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS - 1; i++) {
        histogram_add(&h, histogram_limit_us(i));
        histogram_add(&h, histogram_limit_us(i) + 1);
    }
    histogram_add(&h, UINT32_MAX);
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        assert_int_equal(h.counts[i], 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_journal_is_told_priorities),
        cmocka_unit_test(debug_lines_appear_only_when_enabled),
        cmocka_unit_test(a_fault_is_reported_once_a_minute),
        cmocka_unit_test(a_full_pipe_loses_lines_and_says_so),
        cmocka_unit_test(so_does_a_full_socket),
        cmocka_unit_test(so_does_a_stopped_terminal),
        cmocka_unit_test(last_words_arrive_but_do_not_prevent_the_end),
        cmocka_unit_test(a_bucket_counts_up_to_its_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
