/* SPDX-License-Identifier: MIT */
/* barrier.c - waits until a node that lags has the changes that have returned on other nodes. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "access/txn_client.h"
#include "ctl/ctl.h"

static bool can_list(const char *path)
{
    DIR *dir = opendir(path);
    errno = 0;
    bool listed = dir && (readdir(dir) || errno == 0);
    if (dir)
        closedir(dir);
    return listed;
}

/* A daemon that lacks the transaction for this never falls back, so a listing will do there. */
int ctl_barrier(const struct ctl *ctl)
{
    int root = open(ctl->mount, O_PATH | O_CLOEXEC);
    int status = root < 0 ? -errno : txn_barrier(root);
    if (root >= 0)
        close(root);
    if (status == -ENOENT || status == -EINVAL || status == -EOPNOTSUPP)
        return can_list(ctl->mount) ? 0 : -ETIMEDOUT;
    return status == -EROFS ? -ETIMEDOUT : status;
}

bool ctl_warn_if_stale(const struct ctl *ctl, int barrier)
{
    if (barrier < 0)
        ctl_fail(CTL_DONE, "%s: %s: using this node's replica, which may be stale", ctl->command,
                 barrier == -ETIMEDOUT ? "no quorum, or this node is still catching up"
                                       : strerror(-barrier));
    return barrier < 0;
}
