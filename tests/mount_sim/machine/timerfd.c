/* SPDX-License-Identifier: MIT */
/* timerfd.c - a timerfd(2) with an absolute time on CLOCK_MONOTONIC, for a loop to poll. */
#include <fcntl.h>
#include <poll.h>
#include <sys/timerfd.h>

#include "base/memory.h"
#include "machine/clock.h"
#include "machine/descriptor.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

struct timerfd {
    struct description description;
    uint64_t due_us;
};

static uint64_t timer_due_us(struct description *self)
{
    return ((struct timerfd *)self)->due_us;
}

static int poll_timer(struct description *self)
{
    return clock_us >= timer_due_us(self) ? POLLIN : 0;
}

static void close_timer(struct description *self)
{
    memory_free(self);
}

static const struct description_type timer_type = {
    .poll = poll_timer, .close = close_timer, .due_us = timer_due_us};

WRAP(int, timerfd_create, int clock, int flags)
{
    (void)clock;
    struct timerfd *timer = memory_alloc(sizeof(*timer));
    *timer = (struct timerfd){{.type = &timer_type, .flags = flags & O_NONBLOCK}, NEVER};
    return descriptor_open(&timer->description, flags);
}

WRAP(int, timerfd_settime, int fd, int flags, const struct itimerspec *when, struct itimerspec *old)
{
    struct timerfd *timer = (struct timerfd *)descriptor_find(fd, &timer_type);
    if (!timer || flags != TFD_TIMER_ABSTIME || old)
        fail("simulator: this timerfd_settime() is not modelled");
    const uint64_t due_us = clock_us_at(CLOCK_MONOTONIC, &when->it_value);
    timer->due_us = due_us ? due_us : NEVER;
    description_changed(&timer->description);
    return 0;
}
