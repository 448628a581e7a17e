/* SPDX-License-Identifier: MIT */
#include "machine/descriptor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <unistd.h>

#include "base/memory.h"
#include "machine/daemon.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

enum { FIRST_FD = 512, FDS = 1024 };

struct descriptors {
    struct description *open[FDS];
    bool closes_on_exec[FDS];
};

static const char pollers; /* what the fibers in poll(2) wait for */

static struct descriptors *table_of(struct daemon *daemon)
{
    static struct descriptors *of_none;
    struct descriptors **table = daemon ? &daemon->descriptors : &of_none;
    if (!*table)
        *table = memory_zalloc(sizeof(**table));
    return *table;
}

/* ---- Descriptions ---- */

void description_unref(struct description *d)
{
    if (--d->references == 0 && d->type->close)
        d->type->close(d);
}

static bool is_broken(struct description *d)
{
    return description_poll(d) & (POLLERR | POLLHUP);
}

/* A keeper polls the connection only for its end, and is not woken for each request. */
void description_changed(struct description *d)
{
    fiber_wake(d->poller);
    if (!(d->flags & O_NONBLOCK))
        fiber_wake(d);
    if (d->polled_events & (POLLIN | POLLOUT) || (d->polled_events && is_broken(d)))
        fiber_wake(&pollers);
}

int description_poll(struct description *d)
{
    return d->type->poll ? d->type->poll(d) : POLLIN | POLLOUT;
}

/* ---- Tables ---- */

static void remove_from(struct descriptors *table, int fd)
{
    struct description *d = table->open[fd];
    table->open[fd] = NULL;
    if (d)
        description_unref(d);
}

void descriptor_install(struct daemon *daemon, int fd, struct description *d, int flags)
{
    struct descriptors *table = table_of(daemon);
    if (fd < 0 || fd >= FDS)
        fail("simulator: no room for descriptor %d", fd);
    d->references++;
    remove_from(table, fd);
    table->open[fd] = d;
    table->closes_on_exec[fd] = flags & O_CLOEXEC;
}

int descriptor_open(struct description *d, int flags)
{
    const struct descriptors *table = table_of(daemon_current());
    int fd = FIRST_FD;
    while (fd < FDS && table->open[fd])
        fd++;
    descriptor_install(daemon_current(), fd, d, flags);
    return fd;
}

struct description *descriptor_find(int fd, const struct description_type *type)
{
    struct description *d = fd >= 0 && fd < FDS ? table_of(daemon_current())->open[fd] : NULL;
    return d && (!type || d->type == type) ? d : NULL;
}

void descriptors_copy(struct daemon *to, const struct daemon *from)
{
    const struct descriptors *table = from->descriptors;
    for (int fd = 0; table && fd < FDS; fd++)
        if (table->open[fd])
            descriptor_install(to, fd, table->open[fd], 0);
}

void descriptors_close_all(struct daemon *daemon)
{
    for (int fd = 0; daemon->descriptors && fd < FDS; fd++)
        remove_from(daemon->descriptors, fd);
}

/* ---- The C library ---- */

static ssize_t transfer(struct description *d, bool writes, const struct iovec *parts, int count)
{
    ssize_t (*call)(struct description *, const struct iovec *, int) =
        writes ? d->type->write : d->type->read;
    ssize_t result = call ? call(d, parts, count) : -EINVAL;
    while (result == -EAGAIN && call && !(d->flags & O_NONBLOCK)) {
        fiber_wait(d, NEVER);
        result = call(d, parts, count);
    }
    if (result >= 0)
        return result;
    errno = (int)-result;
    return -1;
}

WRAP(ssize_t, read, int fd, void *out, size_t bytes)
{
    struct description *d = descriptor_find(fd, NULL);
    return d ? transfer(d, false, &(struct iovec){out, bytes}, 1) : __real_read(fd, out, bytes);
}

WRAP(ssize_t, readv, int fd, const struct iovec *parts, int count)
{
    struct description *d = descriptor_find(fd, NULL);
    return d ? transfer(d, false, parts, count) : __real_readv(fd, parts, count);
}

WRAP(ssize_t, write, int fd, const void *data, size_t bytes)
{
    struct description *d = descriptor_find(fd, NULL);
    return d ? transfer(d, true, &(struct iovec){(void *)data, bytes}, 1)
             : __real_write(fd, data, bytes);
}

WRAP(ssize_t, writev, int fd, const struct iovec *parts, int count)
{
    struct description *d = descriptor_find(fd, NULL);
    return d ? transfer(d, true, parts, count) : __real_writev(fd, parts, count);
}

WRAP(int, close, int fd)
{
    if (!descriptor_find(fd, NULL))
        return __real_close(fd);
    remove_from(table_of(daemon_current()), fd);
    return 0;
}

/* A real descriptor that replaces a simulated one only keeps its number occupied. */
WRAP(int, dup2, int from, int to)
{
    static const struct description_type useless;
    static struct description placeholder = {.type = &useless};
    struct description *d = descriptor_find(from, NULL);
    if (!d && descriptor_find(to, NULL))
        d = &placeholder;
    if (!d)
        return __real_dup2(from, to);
    if (from != to)
        descriptor_install(daemon_current(), to, d, 0);
    return to;
}

static int control(int fd, struct description *d, int command, int value)
{
    struct descriptors *table = table_of(daemon_current());
    switch (command) {
    case F_GETFL:
        return d->flags;
    case F_SETFL:
        d->flags = (d->flags & ~O_NONBLOCK) | (value & O_NONBLOCK);
        return 0;
    case F_GETFD:
        return table->closes_on_exec[fd] ? FD_CLOEXEC : 0;
    case F_SETFD:
        table->closes_on_exec[fd] = value & FD_CLOEXEC;
        return 0;
    case F_DUPFD:
    case F_DUPFD_CLOEXEC:
        return descriptor_open(d, command == F_DUPFD ? 0 : O_CLOEXEC);
    default:
        fail("simulator: fcntl(%d) is not modelled", command);
    }
}

/* A real file gets no locks: the process from which a schedule is forked would keep them. */
WRAP(int, fcntl64, int fd, int command, ...)
{
    va_list args;
    va_start(args, command);
    void *value = va_arg(args, void *); /* as the C library takes it, whatever it is */
    va_end(args);
    struct description *d = descriptor_find(fd, NULL);
    if (d)
        return control(fd, d, command, (int)(intptr_t)value);
    return command == F_OFD_SETLK ? 0 : __real_fcntl64(fd, command, value);
}

WRAP(int, poll, struct pollfd *fds, nfds_t count, int timeout_ms);

static int poll_once(struct pollfd *fds, nfds_t count)
{
    int ready = 0;
    for (struct pollfd *p = fds; p < fds + count; p++) {
        struct description *d = descriptor_find(p->fd, NULL);
        p->revents = (short)(d ? description_poll(d) & (p->events | POLLERR | POLLHUP) : 0);
        if (d)
            d->polled_events |= p->events | POLLERR;
        else if (p->fd >= 0)
            __real_poll(p, 1, 0);
        ready += p->revents != 0;
    }
    return ready;
}

int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    const uint64_t until_us = timeout_ms < 0 ? NEVER : clock_us + (uint64_t)timeout_ms * MS;
    int ready;
    while ((ready = poll_once(fds, count)) == 0 && clock_us < until_us)
        fiber_wait(&pollers, until_us);
    return ready;
}
