/* SPDX-License-Identifier: MIT */
#include "ctl/keys/keys.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

int keys_open_mount(const struct ctl *ctl, int *fd)
{
    *fd = open(ctl->mount, O_PATH | O_CLOEXEC);
    return *fd < 0 ? ctl_fail(CTL_NO_MOUNT, "%s: %s", ctl->mount, strerror(errno)) : CTL_DONE;
}

int keys_exit_status(int error, bool read_only)
{
    if (error == -ECANCELED)
        return CTL_CONDITION;
    return error == -ETIMEDOUT || (error == -EROFS && !read_only) ? CTL_NO_QUORUM : CTL_FAILED;
}
