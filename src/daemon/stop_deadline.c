/* SPDX-License-Identifier: MIT */
#include "daemon/stop_deadline.h"

#include <unistd.h>

#include "base/report.h"
#include "base/thread.h"

/* With the default timeout that is less than the 90 s after which systemd kills. */
enum { BASE_S = 60, TIMEOUTS = 4, MESSAGE_S = 5 };

static void sleep_for(unsigned seconds)
{
    while (seconds > 0)
        seconds = sleep(seconds);
}

/* The log may be what hangs. */
static void *exit_silently(void *arg)
{
    (void)arg;
    sleep_for(MESSAGE_S);
    _exit(1);
}

static void *expire(void *arg)
{
    const unsigned *limit_s = arg;
    pthread_t thread;
    sleep_for(*limit_s);
    thread_start(&thread, "exit", exit_silently, NULL);
    pthread_detach(thread);
    report_fatal("the stop has not finished after %u s, so the daemon exits without it. No "
                 "acknowledged change is lost. Check the disk of the data directory",
                 *limit_s);
}

void stop_deadline_start(uint64_t timeout_ms)
{
    static unsigned limit_s;
    pthread_t thread;
    limit_s = BASE_S + (unsigned)(TIMEOUTS * timeout_ms / 1000);
    thread_start(&thread, "stop", expire, &limit_s);
    pthread_detach(thread);
}
