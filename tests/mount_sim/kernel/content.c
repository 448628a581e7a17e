/* SPDX-License-Identifier: MIT */
/*
 * content.c - reading, writing, seeking and syncing, all by direct I/O.
 *
 * A write holds the inode's lock, and a read none. Calls that use an open file's position take
 * turns. An append is sent with the size that the kernel has, which it does not ask for.
 */
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/number.h"
#include "kernel/open_files.h"
#include "kernel/signals.h"

struct transfer {
    struct task *task;
    struct open_file *file;
    char *out;        /* for a read */
    const char *data; /* for a write */
    bool writes;
    int flags; /* that the call adds to the file's */
    size_t bytes;
    off_t offset;
};

static int read_piece(const struct transfer *x, size_t done, uint32_t bytes)
{
    const struct fuse_read_in in = {.fh = x->file->handle,
                                    .offset = (uint64_t)x->offset,
                                    .size = bytes,
                                    .read_flags = FUSE_READ_LOCKOWNER,
                                    .lock_owner = x->task->process->lock_owner,
                                    .flags = (uint32_t)x->file->flags};
    struct kernel_request *r = kernel_inode_request(x->file->inode, FUSE_READ, &in, sizeof(in));
    return kernel_request_call_for_data(x->task, r, x->out + done, bytes);
}

static int write_piece(const struct transfer *x, size_t done, uint32_t bytes)
{
    const struct task_group *process = x->task->process;
    const struct fuse_write_in in = {.fh = x->file->handle,
                                     .offset = (uint64_t)x->offset,
                                     .size = bytes,
                                     .write_flags = FUSE_WRITE_LOCKOWNER |
                                                    (process->user ? FUSE_WRITE_KILL_SUIDGID : 0),
                                     .lock_owner = process->lock_owner,
                                     .flags = (uint32_t)(x->file->flags | x->flags)};
    struct fuse_write_out out;
    struct kernel_request *r = kernel_inode_request(x->file->inode, FUSE_WRITE, &in, sizeof(in));
    kernel_request_add(r, x->data + done, bytes);
    const int status = kernel_request_call(x->task, r, &out, sizeof(out));
    return status < 0 ? status : out.size > bytes ? -EIO : (int)out.size;
}

/* Advances the offset. An error counts only if nothing has been transferred. */
static ssize_t transfer_pieces(struct transfer *x)
{
    const struct kernel_mount *mount = x->file->inode->mount;
    const size_t most = min_of(mount->max_write, (size_t)mount->max_pages * KERNEL_PAGE_BYTES);
    size_t done = 0;
    while (done < x->bytes) {
        const uint32_t bytes = (uint32_t)min_of(most, x->bytes - done);
        const int got = x->writes ? write_piece(x, done, bytes) : read_piece(x, done, bytes);
        if (got < 0)
            return done ? (ssize_t)done : got;
        done += (size_t)got;
        x->offset += got;
        if ((uint32_t)got < bytes)
            break;
    }
    return (ssize_t)done;
}

static ssize_t transfer(struct transfer *x)
{
    struct kernel_inode *inode = x->file->inode;
    if (!(x->writes ? open_file_writes(x->file) : open_file_reads(x->file)))
        return -EBADF;
    if (kernel_inode_is_directory(inode))
        return -EISDIR;
    if (x->bytes == 0)
        return 0;
    if (!x->writes) {
        inode->stale |= STATX_ATIME;
        return transfer_pieces(x);
    }
    rw_lock_write(&inode->lock);
    if (x->file->flags & O_APPEND)
        x->offset = (off_t)inode->attr.size;
    const ssize_t result = transfer_pieces(x);
    kernel_inode_note_write(inode, result > 0 ? (uint64_t)x->offset : 0);
    rw_lock_release(&inode->lock);
    return result;
}

static ssize_t transfer_at_position(struct transfer x, long call, int fd)
{
    x.file = open_file_get(x.task, fd);
    if (!x.file)
        return -EBADF;
    signals_enter(x.task, call, fd, 0, (long)x.bytes);
    rw_lock_write(&x.file->position_lock);
    x.offset = x.file->position;
    const ssize_t result = transfer(&x);
    if (result >= 0)
        x.file->position = x.offset;
    rw_lock_release(&x.file->position_lock);
    open_file_put(x.file);
    return signals_leave(x.task, result);
}

static ssize_t transfer_at_offset(struct transfer x, long call, int fd)
{
    if (x.offset < 0)
        return -EINVAL;
    x.file = open_file_get(x.task, fd);
    if (!x.file)
        return -EBADF;
    signals_enter(x.task, call, fd, 0, (long)x.bytes);
    const ssize_t result = x.file->fuse_flags & FOPEN_NONSEEKABLE ? -ESPIPE : transfer(&x);
    open_file_put(x.file);
    return signals_leave(x.task, result);
}

ssize_t sys_read(struct task *t, int fd, void *out, size_t bytes)
{
    const struct transfer x = {.task = t, .out = out, .bytes = bytes};
    return transfer_at_position(x, SYS_read, fd);
}

ssize_t sys_pread(struct task *t, int fd, void *out, size_t bytes, off_t offset)
{
    const struct transfer x = {.task = t, .out = out, .bytes = bytes, .offset = offset};
    return transfer_at_offset(x, SYS_pread64, fd);
}

ssize_t sys_write(struct task *t, int fd, const void *data, size_t bytes)
{
    const struct transfer x = {.task = t, .data = data, .writes = true, .bytes = bytes};
    return transfer_at_position(x, SYS_write, fd);
}

ssize_t sys_write_dsync(struct task *t, int fd, const void *data, size_t bytes)
{
    const struct transfer x = {
        .task = t, .data = data, .writes = true, .flags = O_DSYNC, .bytes = bytes};
    return transfer_at_position(x, SYS_pwritev2, fd);
}

ssize_t sys_pwrite(struct task *t, int fd, const void *data, size_t bytes, off_t offset)
{
    const struct transfer x = {
        .task = t, .data = data, .writes = true, .bytes = bytes, .offset = offset};
    return transfer_at_offset(x, SYS_pwrite64, fd);
}

/* SEEK_END uses the inode's size, which is not the answer's if that was dropped. */
static off_t seek(struct task *t, struct open_file *file, off_t offset, int whence)
{
    struct kernel_inode *inode = file->inode;
    struct fuse_attr attr;
    if (file->fuse_flags & FOPEN_NONSEEKABLE)
        return -ESPIPE;
    if (whence == SEEK_END && !kernel_inode_is_directory(inode)) {
        rw_lock_write(&inode->lock);
        const int status = kernel_inode_refresh(t, inode, file, STATX_SIZE, &attr);
        rw_lock_release(&inode->lock);
        if (status < 0)
            return status;
    }
    offset += whence == SEEK_END   ? (off_t)inode->attr.size
              : whence == SEEK_CUR ? file->position
                                   : 0;
    if (offset < 0)
        return -EINVAL;
    file->position = offset;
    return offset;
}

off_t sys_lseek(struct task *t, int fd, off_t offset, int whence)
{
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    signals_enter(t, SYS_lseek, fd, offset, whence);
    rw_lock_write(&file->position_lock);
    const off_t result = seek(t, file, offset, whence);
    rw_lock_release(&file->position_lock);
    open_file_put(file);
    signals_leave(t, 0);
    return result;
}

static int sync_file(struct task *t, long call, int fd, uint32_t flags)
{
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    struct kernel_inode *inode = file->inode;
    const uint32_t opcode = kernel_inode_is_directory(inode) ? FUSE_FSYNCDIR : FUSE_FSYNC;
    const struct fuse_fsync_in in = {.fh = file->handle, .fsync_flags = flags};
    signals_enter(t, call, fd, 0, 0);
    rw_lock_write(&inode->lock);
    const int status =
        kernel_request_call(t, kernel_inode_request(inode, opcode, &in, sizeof(in)), NULL, 0);
    rw_lock_release(&inode->lock);
    open_file_put(file);
    return signals_leave(t, status);
}

int sys_fsync(struct task *t, int fd)
{
    return sync_file(t, SYS_fsync, fd, 0);
}

int sys_fdatasync(struct task *t, int fd)
{
    return sync_file(t, SYS_fdatasync, fd, FUSE_FSYNC_FDATASYNC);
}
