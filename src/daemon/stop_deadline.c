/* SPDX-License-Identifier: MIT */
#include "daemon/stop_deadline.h"

#include <unistd.h>

#include "base/report.h"
#include "base/thread.h"

/* With the default timeout that is less than the 90 s after which systemd kills. */
enum { BASE_S = 60, TIMEOUTS = 4 };

static void *expire(void *arg)
{
    const unsigned *limit_s = arg;
    for (unsigned left_s = *limit_s; left_s > 0;)
        left_s = sleep(left_s);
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
