/* SPDX-License-Identifier: MIT */
#include "host/service.h"

#include <errno.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static atomic_bool ready_is_unsent;
static atomic_uint silent_s; /* 1 + the seconds since service_alive(); 0: it was never called */

/* -EAGAIN: it may succeed later. */
static int send_datagram(const char *path, const char *text)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t n = path ? strlen(path) : 0;
    if (n < 2 || n >= sizeof(to.sun_path))
        return -EINVAL;
    memcpy(to.sun_path, path, n);
    if (path[0] == '@') /* an abstract name */
        to.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return -EAGAIN;
    socklen_t to_bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
    ssize_t sent = sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&to, to_bytes);
    int status = sent < 0 ? -errno : 0;
    close(fd);
    return status;
}

static bool notify(const char *line)
{
    return send_datagram(getenv("NOTIFY_SOCKET"), line) != -EAGAIN;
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

static uint64_t watchdog_ms(void)
{
    const char *timeout_us = getenv("WATCHDOG_USEC"), *pid = getenv("WATCHDOG_PID");
    if (!timeout_us || (pid && strtol(pid, NULL, 10) != getpid()))
        return 0;
    return strtoull(timeout_us, NULL, 10) / 1000;
}

uint64_t service_own_watchdog_s(void)
{
    return getenv("NOTIFY_SOCKET") ? 0 : (watchdog_ms() + 999) / 1000;
}

uint64_t service_alive_ms(void)
{
    return service_own_watchdog_s() ? 500 : watchdog_ms() / 2;
}

unsigned service_count_silence(void)
{
    return silent_s ? silent_s++ : 0;
}

void service_alive(void)
{
    silent_s = 1;
    service_resend(); /* first, or these could keep the socket full */
    (void)notify("WATCHDOG=1");
}

/* Not a variable of its own: a daemon that was upgraded in place has the old unit's. */
bool service_instance(char name[SERVICE_NAME_BYTES])
{
    const char *conf = getenv("RAFTFS_UNIT_CONF");
    const char *slash = conf ? strrchr(conf, '/') : NULL, *dot = slash ? strrchr(slash, '.') : NULL;
    if (!dot || !getenv("INVOCATION_ID"))
        return false;
    snprintf(name, SERVICE_NAME_BYTES, "%.*s", (int)(dot - slash - 1), slash + 1);
    return true;
}

int service_start_keeper(const char *name, const char *dir)
{
    char path[SERVICE_NAME_BYTES + 32];
    snprintf(path, sizeof(path), "/run/raftfs-keeper/%s", name);
    return send_datagram(path, dir);
}
