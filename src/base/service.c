/* SPDX-License-Identifier: MIT */
#include "base/service.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static atomic_bool ready_is_unsent;

/* False: it may succeed later. */
static bool notify(const char *line)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t n = path ? strlen(path) : 0;
    if (n < 2 || n >= sizeof(to.sun_path))
        return true;
    memcpy(to.sun_path, path, n);
    if (path[0] == '@') /* an abstract name */
        to.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return false;
    socklen_t to_bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
    ssize_t sent = sendto(fd, line, strlen(line), MSG_NOSIGNAL, (struct sockaddr *)&to, to_bytes);
    bool full = sent < 0 && errno == EAGAIN;
    close(fd);
    return !full;
}

void service_ready(void)
{
    ready_is_unsent = !notify("READY=1");
}

void service_resend(void)
{
    if (atomic_exchange(&ready_is_unsent, false))
        service_ready();
}

uint64_t service_alive_ms(void)
{
    const char *timeout_us = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");
    if (!timeout_us || (pid && strtol(pid, NULL, 10) != getpid()))
        return 0;
    return strtoull(timeout_us, NULL, 10) / 1000 / 2;
}

void service_alive(void)
{
    service_resend(); /* first, or these could keep the socket full */
    (void)notify("WATCHDOG=1");
}
