/* SPDX-License-Identifier: MIT */
#include "kernel/notifications.h"

#include <errno.h>
#include <stdio.h>

#include "base/memory.h"
#include "kernel/dentries.h"
#include "kernel/kernel.h"
#include "machine/clock.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

/* Of protocols after Debian 12's headers. */
enum { NOTIFY_PRUNE = 9, EXPIRE_ONLY = 1 };

struct prune_out {
    uint32_t count, reserved[3];
    uint64_t nodeids[];
};

struct inval_entry_out {
    uint64_t parent;
    uint32_t name_bytes, flags;
    char name[];
};

struct invalidation {
    struct kernel *kernel;
    struct kernel_inode *directory;
    char name[KERNEL_NAME_BYTES];
    bool only_expires, is_done;
    int status;
};

static int invalidate_inode(struct kernel_mount *mount,
                            const struct fuse_notify_inval_inode_out *out)
{
    struct kernel_inode *inode = kernel_inode_find(mount, out->ino);
    if (!inode)
        return -ENOENT;
    kernel_inode_note_change(inode, STATX_BASIC_STATS);
    inode->knows_acl = false;
    return 0;
}

static void *run_invalidation(void *arg)
{
    struct invalidation *job = arg;
    struct kernel_inode *directory = job->directory;
    const uint64_t began_us = clock_us;
    job->kernel->invalidations++;
    rw_lock_write(&directory->lock);
    job->kernel->invalidations--;
    if (clock_us > began_us)
        job->kernel->invalidation_waited_us = clock_us;
    struct dentry *dentry = directory->alias ? dentry_find(directory->alias, job->name) : NULL;
    job->status = dentry ? 0 : -ENOENT;
    if (dentry) {
        directory->stale |= STATX_BASIC_STATS;
        dentry->valid_until_us = 0;
        if (!job->only_expires)
            dentry_invalidate(dentry);
        dentry_put(dentry);
    }
    rw_lock_release(&directory->lock);
    kernel_inode_put(directory);
    job->is_done = true;
    fiber_wake(job);
    return NULL;
}

/* On a fiber of its own: the daemon may be killed while this waits for the directory's lock. */
static int invalidate_entry(struct kernel_mount *mount, const struct inval_entry_out *out)
{
    struct kernel_inode *directory = kernel_inode_find(mount, out->parent);
    if (!directory)
        return -ENOENT;
    struct invalidation *job = memory_zalloc(sizeof(*job));
    job->kernel = &kernels[mount->node];
    job->directory = kernel_inode_get(directory);
    job->only_expires = out->flags & EXPIRE_ONLY;
    snprintf(job->name, sizeof(job->name), "%s", out->name);
    fiber_start("invalidation", (uint64_t)mount->node, run_invalidation, job);
    while (!job->is_done)
        fiber_wait(job, NEVER);
    const int status = job->status;
    memory_free(job);
    return status;
}

uint64_t kernel_invalidation_waited_us(int node)
{
    return kernels[node].invalidations ? clock_us : kernels[node].invalidation_waited_us;
}

/* The size grows before the data is copied. */
static int store(struct kernel_mount *mount, const struct fuse_notify_store_out *out, bool has_data)
{
    struct kernel_inode *inode = kernel_inode_find(mount, out->nodeid);
    if (!inode)
        return -ENOENT;
    if (out->offset + out->size > inode->attr.size)
        kernel_inode_note_write(inode, out->offset + out->size);
    return has_data ? 0 : -EFAULT;
}

static int prune(struct kernel_mount *mount, const struct prune_out *out)
{
    for (uint32_t i = 0; i < out->count; i++)
        if (out->nodeids[i])
            dentry_evict_below(mount->root, out->nodeids[i]);
    return 0;
}

int notifications_take(struct kernel_mount *mount, const struct fuse_out_header *out,
                       size_t readable_bytes)
{
    const void *body = out + 1;
    if (!mount->is_initialized || mount->is_aborted)
        return -EINVAL;
    trace(TRACE_REQUESTS, "n%d -> notification %d", mount->node + 1, out->error);
    switch (out->error) {
    case FUSE_NOTIFY_POLL:
        return 0;
    case FUSE_NOTIFY_INVAL_INODE:
        return invalidate_inode(mount, body);
    case FUSE_NOTIFY_INVAL_ENTRY:
        return invalidate_entry(mount, body);
    case FUSE_NOTIFY_STORE:
        return store(mount, body, readable_bytes == out->len);
    case NOTIFY_PRUNE:
        return prune(mount, body);
    default:
        fail("simulator: notification %d is not modelled", out->error);
    }
}
