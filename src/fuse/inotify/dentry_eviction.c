/* SPDX-License-Identifier: MIT */
#include "fuse/inotify/dentry_eviction.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/thread.h"
#include "fuse/cache/prune.h"
#include "fuse/continuity/epoch.h"
#include "fuse/inotify/relay.h"
#include "fuse/inotify/replayer.h"
#include "fuse/mount_state.h"
#include "host/mount_calls.h"

enum {
    PRUNING_ATTEMPTS = 4, /* before the whole cache is given up */
    HURRIED_ATTEMPTS = PRUNING_ATTEMPTS + 2,
    MOST_ATTEMPTS = 64,
    PAUSE_STEP_US = 100, /* each pause is that much longer: 0.2 s in all */
};

static bool prune(struct mount *m, uint64_t ino)
{
    const uint64_t nodeids[PRUNE_BATCH] = {epoch_kernel_id(m, ino)};
    return prune_send(fuse_session_fd(m->session), nodeids) == 0;
}

/* Something else may be mounted upon the mount point by now. No request is sent for this. */
static bool is_own_mount(const struct mount *m, int root)
{
    struct statx attr;
    return statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &attr) == 0 &&
           makedev(attr.stx_dev_major, attr.stx_dev_minor) == m->relay->task->device;
}

static bool reconfigure(struct mount *m)
{
    int root = open(m->mountpoint, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (root < 0)
        return false;
    int fd = is_own_mount(m, root) ? sys_fspick(root, "", FSPICK_EMPTY_PATH | FSPICK_CLOEXEC) : -1;
    bool done = fd >= 0 && sys_fsconfig(fd, FSCONFIG_CMD_RECONFIGURE, NULL, NULL, 0) == 0;
    if (fd >= 0)
        close(fd);
    close(root);
    return done;
}

/* False: this kernel offers this daemon no way. */
static bool evict(struct mount *m, uint64_t ino, unsigned attempt)
{
    bool pruned = prune(m, ino);
    return (pruned && attempt < PRUNING_ATTEMPTS) || reconfigure(m) || pruned;
}

int dentry_eviction_replay(struct mount *m, const struct store_change *link,
                           dentry_eviction_fn *replay)
{
    debug_assert_thread("relay");
    struct time_budget *budget = &m->relay->evicting;
    unsigned attempts = time_budget_wait_us(budget) ? HURRIED_ATTEMPTS : MOST_ATTEMPTS;
    uint64_t begun_us = clock_mono_us();
    for (unsigned attempt = 0; attempt < attempts; attempt++) {
        if (attempt)
            usleep(attempt * PAUSE_STEP_US);
        if (!evict(m, link->ino, attempt))
            return -EEXIST;
        int status = replay(m, link);
        if (status != -EEXIST)
            return status;
    }
    time_budget_spend(budget, clock_mono_us() - begun_us);
    return -EEXIST;
}
