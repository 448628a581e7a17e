/* SPDX-License-Identifier: MIT */
#include "csi/flush.h"

#include <errno.h>
#include <poll.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/report.h"
#include "base/thread.h"
#include "csi/volume.h"

enum { PATIENCE_MS = 2000 };

/* The reader may be gone. */
static void *send_status(void *argument)
{
    const int fd = (int)(intptr_t)argument;
    const int status = volume_sync_all();
    send(fd, &status, sizeof(status), MSG_NOSIGNAL);
    close(fd);
    return NULL;
}

static int sync_briefly(void)
{
    int pair[2], status = -ETIMEDOUT;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
        return -errno;
    /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
    const int error = thread_try_detached("flush", send_status, (void *)(intptr_t)pair[1]);
    if (error) {
        close(pair[1]);
        status = -error;
    } else if (poll(&(struct pollfd){.fd = pair[0], .events = POLLIN}, 1, PATIENCE_MS) > 0 &&
               recv(pair[0], &status, sizeof(status), 0) < 0) {
        status = -errno;
    }
    close(pair[0]);
    return status;
}

int flush_changes(bool is_buffered)
{
    const int status = is_buffered ? volume_sync_all() : sync_briefly();
    const bool is_gone = status == -ENOENT || status == -ENOTCONN || status == -ECONNABORTED;
    if (status == 0 || status == -EIO)
        return status;
    if (is_buffered && !is_gone)
        return -ETIMEDOUT;
    if (is_buffered || !is_gone)
        report_warn("a pod's last changes in a buffered volume may not be durable: %s",
                    strerror(-status));
    return 0;
}
