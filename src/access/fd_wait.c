/* SPDX-License-Identifier: MIT */
#include "access/fd_wait.h"

#include <sys/epoll.h>
#include <unistd.h>

static_assert(POLLIN == EPOLLIN && POLLPRI == EPOLLPRI, "events are passed on as they are");

int fd_wait(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    struct epoll_event event = {0};
    int set = epoll_create1(EPOLL_CLOEXEC);
    bool added = set >= 0;
    for (nfds_t i = 0; added && i < count; i++) {
        event.events = (uint32_t)fds[i].events;
        added = epoll_ctl(set, EPOLL_CTL_ADD, fds[i].fd, &event) == 0;
    }
    /* poll(2) needs no descriptor of its own, and also takes files that epoll refuses. */
    int ready = added ? epoll_wait(set, &event, 1, timeout_ms) : poll(fds, count, timeout_ms);
    if (set >= 0)
        close(set);
    return ready;
}
