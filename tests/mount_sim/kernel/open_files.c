/* SPDX-License-Identifier: MIT */
#include "kernel/open_files.h"

#include <errno.h>
#include <string.h>
#include <sys/syscall.h>

#include "base/memory.h"
#include "kernel/signals.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

enum { FIRST_DESCRIPTOR = 3 };

struct open_file *open_file_new(const struct task *t, struct dentry *dentry, int flags,
                                const struct fuse_open_out *out)
{
    struct open_file *file = memory_zalloc(sizeof(*file));
    if (!kernel_inode_is_directory(dentry->inode) && !(out->open_flags & FOPEN_DIRECT_IO))
        fail("simulator: the page cache is not modelled");
    *file = (struct open_file){.dentry = dentry_get(dentry),
                               .inode = dentry->inode,
                               .references = 1,
                               .flags = flags & ~(O_CREAT | O_EXCL | O_TRUNC),
                               .fuse_flags = out->open_flags,
                               .handle = out->fh,
                               .number = ++kernels[t->node].open_files * NODES + (uint64_t)t->node,
                               .lock_owner = kernel_new_lock_owner(t->node),
                               .opened_us = t->answered_us};
    return file;
}

struct open_file *task_file(const struct task *t, int fd)
{
    return fd >= 0 && fd < TASK_DESCRIPTORS ? t->process->files[fd] : NULL;
}

struct open_file *open_file_get(const struct task *t, int fd)
{
    struct open_file *file = task_file(t, fd);
    if (file)
        file->references++;
    return file;
}

static void on_released(struct kernel_request *r)
{
    kernel_inode_put(r->inode);
}

void open_file_put(struct open_file *file)
{
    if (!file || --file->references > 0)
        return;
    const struct fuse_release_in in = {.fh = file->handle,
                                       .flags = (uint32_t)file->flags,
                                       .release_flags =
                                           file->has_flocked ? FUSE_RELEASE_FLOCK_UNLOCK : 0,
                                       .lock_owner = file->has_flocked ? file->lock_owner : 0};
    const uint32_t opcode = kernel_inode_is_directory(file->inode) ? FUSE_RELEASEDIR : FUSE_RELEASE;
    struct kernel_request *r = kernel_inode_request(file->inode, opcode, &in, sizeof(in));
    r->inode = kernel_inode_get(file->inode);
    r->ended = on_released;
    kernel_request_send(r);
    kernel_free_lock_owner(file->inode->mount->node, file->lock_owner);
    dentry_put(file->dentry);
    memory_free(file);
}

bool open_file_reads(const struct open_file *file)
{
    return (file->flags & O_ACCMODE) != O_WRONLY;
}

bool open_file_writes(const struct open_file *file)
{
    return (file->flags & O_ACCMODE) != O_RDONLY;
}

/* ---- Descriptors ---- */

int open_file_install(struct task *t, struct open_file *file, bool closes_on_exec)
{
    int fd = FIRST_DESCRIPTOR;
    while (task_file(t, fd))
        fd++;
    if (fd == TASK_DESCRIPTORS)
        fail("simulator: a process has too many descriptors");
    t->process->files[fd] = file;
    t->process->closes_on_exec[fd] = closes_on_exec;
    return fd;
}

static int flush(struct task *t, const struct open_file *file)
{
    const struct fuse_flush_in in = {.fh = file->handle, .lock_owner = t->process->lock_owner};
    if (kernel_inode_is_directory(file->inode) || (file->fuse_flags & FOPEN_NOFLUSH))
        return 0;
    if (kernels[t->node].options.flush_locks_inode) {
        rw_lock_write(&file->inode->lock);
        rw_lock_release(&file->inode->lock);
    }
    struct kernel_request *r = kernel_inode_request(file->inode, FUSE_FLUSH, &in, sizeof(in));
    return kernel_request_call(t, r, NULL, 0);
}

/* The descriptor is gone before the FLUSH is sent. */
static int replace(struct task *t, int fd, struct open_file *file)
{
    struct open_file *old = t->process->files[fd];
    t->process->files[fd] = file;
    t->process->closes_on_exec[fd] = false;
    const int status = old ? flush(t, old) : 0;
    open_file_put(old);
    return status;
}

void open_files_close(struct task *t, bool is_exec)
{
    struct task_group *process = t->process;
    struct open_file *closed[TASK_DESCRIPTORS];
    int count = 0;
    for (int fd = 0; fd < TASK_DESCRIPTORS; fd++) {
        struct open_file *file = process->files[fd];
        if (!file || (is_exec && !process->closes_on_exec[fd]))
            continue;
        process->files[fd] = NULL;
        (void)flush(t, file);
        if (file->references > 1)
            open_file_put(file);
        else
            closed[count++] = file;
    }
    while (count > 0)
        open_file_put(closed[--count]);
}

int sys_close(struct task *t, int fd)
{
    signals_enter(t, SYS_close, fd, 0, 0);
    return signals_leave(t, task_file(t, fd) ? replace(t, fd, NULL) : -EBADF);
}

int sys_dup(struct task *t, int fd)
{
    struct open_file *file = open_file_get(t, fd);
    return file ? open_file_install(t, file, false) : -EBADF;
}

int sys_dup2(struct task *t, int fd, int new_fd)
{
    if (!task_file(t, fd) || new_fd < 0 || new_fd >= TASK_DESCRIPTORS)
        return -EBADF;
    signals_enter(t, SYS_dup3, fd, new_fd, 0);
    if (fd != new_fd)
        (void)replace(t, new_fd, open_file_get(t, fd));
    return signals_leave(t, new_fd);
}

/* ---- Passing ---- */

int sys_send_descriptor(struct task *t, int socket, int fd)
{
    struct kernel *kernel = &kernels[t->node];
    struct open_file *file = socket >= 0 && socket < KERNEL_SOCKETS ? open_file_get(t, fd) : NULL;
    if (!file)
        return -EBADF;
    array_append(&kernel->sockets[socket], &file, sizeof(struct open_file *));
    list_for_each_entry (struct task, other, &kernel->tasks, link)
        if (other->is_in_call && other->call == SYS_recvmsg)
            fiber_wake(other);
    return 0;
}

static struct open_file *take_first(struct array *socket)
{
    struct open_file **files = (struct open_file **)(void *)socket->data;
    struct open_file *first = files[0];
    socket->bytes -= sizeof(struct open_file *);
    memmove(files, files + 1, socket->bytes);
    return first;
}

int sys_receive_descriptor(struct task *t, int socket)
{
    if (socket < 0 || socket >= KERNEL_SOCKETS)
        return -EBADF;
    struct array *sent = &kernels[t->node].sockets[socket];
    signals_enter(t, SYS_recvmsg, TASK_DESCRIPTORS + socket, 0, 0);
    while (sent->bytes == 0 && !signals_are_pending(t))
        signals_wait(t, NEVER);
    return signals_leave(t, sent->bytes ? open_file_install(t, take_first(sent), false) : -EINTR);
}

void kernel_close_sockets(int node)
{
    for (int socket = 0; socket < KERNEL_SOCKETS; socket++)
        while (kernels[node].sockets[socket].bytes > 0)
            open_file_put(take_first(&kernels[node].sockets[socket]));
}
