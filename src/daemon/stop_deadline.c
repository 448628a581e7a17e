/* SPDX-License-Identifier: MIT */
#include "daemon/stop_deadline.h"

#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/report.h"
#include "base/thread.h"
#include "base/timeout_cap.h"
#include "formats/deadlines.h"
#include "host/service.h"

static atomic_uint limit_s;
static atomic_bool is_stopping;
static uint64_t watchdog_s;

static void sleep_for(unsigned seconds)
{
    while (seconds > 0)
        seconds = sleep(seconds);
}

static bool is_signalled(void)
{
    sigset_t pending;
    sigpending(&pending);
    return sigismember(&pending, SIGTERM) || sigismember(&pending, SIGINT);
}

static void *watch(void *arg)
{
    (void)arg;
    for (unsigned waited_s = 0; waited_s <= limit_s;) {
        sleep_for(1);
        waited_s = is_signalled() || is_stopping ? waited_s + 1 : 0;
        if (watchdog_s && !is_stopping && service_count_silence() > watchdog_s)
            report_fatal("the event loop has hung for %" PRIu64 " s, so the daemon exits. No "
                         "durable change is lost. Check the disk of the data directory",
                         watchdog_s);
    }
    report_fatal("the stop has not finished after %u s, so the daemon exits without it. No "
                 "durable change is lost. Check the disk of the data directory",
                 limit_s);
}

void stop_deadline_init(uint32_t timeout_ms)
{
    limit_s = STOP_MARGIN_S + STOP_TIMEOUTS * timeout_capped_ms(timeout_ms) / 1000;
    watchdog_s = service_own_watchdog_s();
    thread_start_detached("stop", watch, NULL);
}

void stop_deadline_start(void)
{
    is_stopping = true;
}
