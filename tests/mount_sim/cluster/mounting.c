/* SPDX-License-Identifier: MIT */
/* mounting.c - the mount point is the simulated kernel's, and nothing touches this machine's. */
#include <fuse_lowlevel.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "cluster/event.h"
#include "cluster/host.h"
#include "fuse/inotify/relay.h"
#include "fuse/mountpoint.h"
#include "kernel/kernel.h"
#include "machine/fiber.h"
#include "machine/wrap.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

static ssize_t never_read(int fd, void *out, size_t bytes, void *ctx)
{
    return -1;
}

static ssize_t never_write(int fd, struct iovec *parts, int count, void *ctx)
{
    return -1;
}

/* This only gives libfuse the descriptor. The mount then sets its own functions. */
WRAP(int, fuse_session_mount, struct fuse_session *session, const char *mountpoint)
{
    static const struct fuse_custom_io io = {.read = never_read, .writev = never_write};
    host_current()->mounted_at = memory_strdup(mountpoint);
    return fuse_session_custom_io(session, &io, kernel_mount(fiber_node()));
}

/* libfuse's own close(2) does not reach a simulated descriptor. */
WRAP(void, fuse_session_destroy, struct fuse_session *session)
{
    close(fuse_session_fd(session));
    __real_fuse_session_destroy(session);
}

WRAP(dev_t, mountpoint_device, const char *mountpoint)
{
    const char *mounted_at = host_current()->mounted_at;
    return mounted_at && strcmp(mountpoint, mounted_at) == 0 ? kernel_device(fiber_node()) : 0;
}

WRAP(int, mountpoint_detach, const char *mountpoint)
{
    kernel_unmount(fiber_node());
    return 0;
}

/* Only a dead mount can be there. */
WRAP(int, mountpoint_prepare, const char *mountpoint, char why[MOUNT_WHY_BYTES])
{
    kernel_unmount(fiber_node());
    return 0;
}

WRAP(void, mountpoint_look_up_special, const char *mountpoint)
{
}

WRAP(int, guard_open_fusectl, void)
{
    return -1;
}

/* The kernel's model has no inotify. */
WRAP(void, relay_start, struct mount *mount, bool read_only, bool is_private)
{
}

WRAP(void, relay_note_snapshot, struct relay *relay, bool any_version)
{
    event_raise(fiber_node(), NULL, "alerts", "watchers");
    __real_relay_note_snapshot(relay, any_version);
}
