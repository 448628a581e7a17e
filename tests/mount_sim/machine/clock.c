/* SPDX-License-Identifier: MIT */
#include "machine/clock.h"

#include <unistd.h>

#include "machine/daemon.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

enum { MOST_READS = 10 * 1000 * 1000 }; /* at one instant */

#define EPOCH_US (UINT64_C(1800000000) * SECOND) /* of CLOCK_REALTIME */

uint64_t clock_us = UINT64_C(1000) * SECOND;
uint64_t clock_ahead_us[NODES];

static uint64_t us_of(const struct timespec *time)
{
    return (uint64_t)time->tv_sec * SECOND + (uint64_t)time->tv_nsec / 1000;
}

uint64_t clock_us_at(clockid_t clock, const struct timespec *time)
{
    return us_of(time) - (clock == CLOCK_REALTIME ? EPOCH_US : 0);
}

static void check_for_spinning(void)
{
    static uint64_t read_us, reads;
    reads = read_us == clock_us ? reads + 1 : 0;
    read_us = clock_us;
    if (reads > MOST_READS)
        fail("hang: a thread spins until time passes");
}

/* No code takes processor time, so those clocks stand still. */
WRAP(int, clock_gettime, clockid_t clock, struct timespec *out)
{
    check_for_spinning();
    uint64_t us = clock == CLOCK_REALTIME ? EPOCH_US + clock_us : clock_us;
    if (clock == CLOCK_REALTIME && daemon_current())
        us += clock_ahead_us[fiber_node()];
    if (clock == CLOCK_THREAD_CPUTIME_ID || clock == CLOCK_PROCESS_CPUTIME_ID)
        us = 0;
    *out =
        (struct timespec){.tv_sec = (time_t)(us / SECOND), .tv_nsec = (long)(us % SECOND) * 1000};
    return 0;
}

WRAP(time_t, time, time_t *out)
{
    const time_t now = (time_t)((EPOCH_US + clock_us) / SECOND);
    if (out)
        *out = now;
    return now;
}

WRAP(int, nanosleep, const struct timespec *length, struct timespec *left)
{
    (void)left;
    fiber_sleep(us_of(length));
    return 0;
}

/* Not wrapped but replaced, since SQLite calls it too. */
int usleep(useconds_t us)
{
    fiber_sleep(us);
    return 0;
}
