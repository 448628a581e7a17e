/* SPDX-License-Identifier: MIT */
/* runner.c - one forked process for each run. */
#include "schedule/runner.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "machine/fiber.h"
#include "schedule/interpreter.h"

/* A run takes milliseconds. The second limit is for one that blocks in a real system call. */
enum { MOST_PROCESSOR_S = 20, MOST_REAL_S = 1200 };

static struct verdict *verdict;
static bool mutes;

void runner_init(const char *directory)
{
    verdict = outcome_share(sizeof(*verdict));
    fibers_init();
    cluster_start(directory);
    cluster_keep();
}

void runner_mute(bool is_muted)
{
    mutes = is_muted;
}

static void run_child(const char *text, uint64_t timing)
{
    char error[WORDS_ERROR_BYTES];
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = MOST_PROCESSOR_S}, NULL);
    alarm(MOST_REAL_S);
    if (mutes && !freopen("/dev/null", "w", stderr))
        fail("simulator: /dev/null: %s", strerror(errno));
    struct schedule *schedule = schedule_parse(text, error);
    if (!schedule)
        fail("simulator: line %s", error);
    if (timing != RUNNER_OWN_TIMING)
        schedule->timing = timing;
    interpreter_run(schedule);
}

static void explain_status(int status)
{
    verdict->kind = (uint64_t)status;
    if (!WIFSIGNALED(status))
        snprintf(verdict->failure, FAILURE_BYTES, "crash: the exit status is %d",
                 WEXITSTATUS(status));
    else if (WTERMSIG(status) == SIGPROF || WTERMSIG(status) == SIGALRM)
        snprintf(verdict->failure, FAILURE_BYTES, "the run never ends");
    else
        snprintf(verdict->failure, FAILURE_BYTES, "crash: %s", strsignal(WTERMSIG(status)));
}

struct verdict runner_run(const char *text, uint64_t timing, enum trace_level level,
                          struct tallies *tallies)
{
    /* Not 0, so that an exit() somewhere in src/ does not count as a pass. */
    enum { PASSED = 42 };
    int status;
    *verdict = (struct verdict){0};
    fflush(stdout);
    const pid_t child = fork();
    if (child == 0) {
        outcome_begin(verdict, tallies, level);
        run_child(text, timing);
        _Exit(PASSED);
    }
    if (child < 0 || waitpid(child, &status, 0) < 0)
        fail("simulator: no process for a run: %s", strerror(errno));
    if (!verdict->failure[0] && !(WIFEXITED(status) && WEXITSTATUS(status) == PASSED))
        explain_status(status);
    cluster_put_back();
    return *verdict;
}
