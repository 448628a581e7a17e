/* SPDX-License-Identifier: MIT */
#include "kernel/kernel.h"

#include <fcntl.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/memory.h"
#include "kernel/dentries.h"
#include "kernel/device.h"
#include "kernel/requests.h"
#include "machine/clock.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

enum {
    PROTOCOL_MINOR = 38,
    FIRST_DEVICE_MINOR = 200,
    READ_AHEAD_BYTES = 128 * 1024,
    DIRECT_IO_ALLOW_MMAP = 1 << 4, /* in flags2 */
    NODE_SHIFT = 32,               /* in a lock owner */
    /* What this folder assumes that the daemon accepts. */
    MODELLED_FLAGS = FUSE_POSIX_LOCKS | FUSE_ATOMIC_O_TRUNC | FUSE_DONT_MASK | FUSE_FLOCK_LOCKS |
                     FUSE_DO_READDIRPLUS | FUSE_READDIRPLUS_AUTO | FUSE_PARALLEL_DIROPS |
                     FUSE_POSIX_ACL | FUSE_MAX_PAGES | FUSE_CACHE_SYMLINKS |
                     FUSE_HANDLE_KILLPRIV_V2 | FUSE_INIT_EXT,
};

struct kernel kernels[NODES];

void kernel_boot(int node, struct kernel_options options)
{
    kernels[node] = (struct kernel){.options = options};
    list_init(&kernels[node].tasks);
}

void kernel_set_options(int node, struct kernel_options options)
{
    kernels[node].options = options;
}

uint64_t kernel_new_lock_owner(int node)
{
    struct array *freed = &kernels[node].free_lock_owners;
    uint64_t owner;
    if (freed->bytes == 0)
        return (uint64_t)(node + 1) << NODE_SHIFT | ++kernels[node].lock_owners;
    freed->bytes -= sizeof(owner);
    memcpy(&owner, freed->data + freed->bytes, sizeof(owner));
    return owner;
}

void kernel_free_lock_owner(int node, uint64_t owner)
{
    if (kernels[node].options.reuses_lock_owners)
        array_append(&kernels[node].free_lock_owners, &owner, sizeof(owner));
}

void kernel_drop_caches(int node)
{
    if (kernels[node].mount)
        dentry_evict_below(kernels[node].mount->root, 0);
}

/* ---- The connection ---- */

static void on_initialized(struct kernel_request *r)
{
    struct kernel_mount *mount = r->mount;
    if (r->status < 0) {
        device_abort(mount);
        return;
    }
    const struct fuse_init_out *out = kernel_request_result(r);
    if ((out->flags & MODELLED_FLAGS) != MODELLED_FLAGS)
        fail("simulator: INIT is answered without the flags %#x", MODELLED_FLAGS & ~out->flags);
    mount->max_write = out->max_write;
    mount->max_pages = out->max_pages;
    mount->is_initialized = true;
    mount->initialized_us = clock_us;
    fiber_wake(mount);
}

static void send_init(struct kernel_mount *mount)
{
    const struct fuse_init_in in = {.major = FUSE_KERNEL_VERSION,
                                    .minor = PROTOCOL_MINOR,
                                    .max_readahead = READ_AHEAD_BYTES,
                                    .flags = MODELLED_FLAGS,
                                    .flags2 = DIRECT_IO_ALLOW_MMAP};
    struct kernel_request *r = kernel_request_new(mount, FUSE_INIT, 0);
    kernel_request_add(r, &in, sizeof(in));
    r->ended = on_initialized;
    kernel_request_send(r);
}

int kernel_mount(int node)
{
    struct kernel *kernel = &kernels[node];
    struct kernel_mount *mount = memory_zalloc(sizeof(*mount));
    mount->description = (struct description){.type = &device_type, .flags = O_RDWR};
    mount->node = node;
    mount->device = makedev(0, FIRST_DEVICE_MINOR + NODES * kernel->mounts++ + (unsigned)node);
    list_init(&mount->queued);
    list_init(&mount->in_flight);
    list_init(&mount->interrupts);
    list_init(&mount->inodes);
    mount->root = dentry_new_root(mount);
    kernel_unmount(node);
    kernel->mount = mount;
    send_init(mount);
    return descriptor_open(&mount->description, O_CLOEXEC);
}

void kernel_unmount(int node)
{
    struct kernel_mount *mount = kernels[node].mount;
    if (!mount)
        return;
    kernels[node].mount = NULL;
    dentry_put(mount->root);
}

bool kernel_is_initializing(int node)
{
    const struct kernel_mount *mount = kernels[node].mount;
    return mount && (!mount->is_initialized || mount->initialized_us == clock_us);
}

dev_t kernel_device(int node)
{
    return kernels[node].mount ? kernels[node].mount->device : 0;
}

void kernel_abort(int node)
{
    if (kernels[node].mount)
        device_abort(kernels[node].mount);
}

int kernel_pending_requests(int node)
{
    struct kernel_mount *mount = kernels[node].mount;
    int count = 0;
    if (!mount)
        return 0;
    list_for_each (link, &mount->queued)
        count++;
    list_for_each (link, &mount->in_flight)
        count++;
    return count;
}
