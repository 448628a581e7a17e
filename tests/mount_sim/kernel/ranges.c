/* SPDX-License-Identifier: MIT */
/* ranges.c - fallocate(2) and copy_file_range(2). Both hold the lock of the inode that changes. */
#include <errno.h>
#include <sys/syscall.h>

#include "base/number.h"
#include "kernel/open_files.h"
#include "kernel/signals.h"

static void remove_privileges(struct task *t, struct kernel_inode *inode)
{
    if (!inode->lacks_privileges)
        (void)kernel_inode_ask_capabilities(t, inode);
    inode->lacks_privileges = true;
}

static int allocate(struct task *t, struct open_file *file, off_t offset, off_t bytes)
{
    struct kernel_inode *inode = file->inode;
    const struct fuse_fallocate_in in = {
        .fh = file->handle, .offset = (uint64_t)offset, .length = (uint64_t)bytes};
    rw_lock_write(&inode->lock);
    remove_privileges(t, inode);
    const int status = kernel_request_call(
        t, kernel_inode_request(inode, FUSE_FALLOCATE, &in, sizeof(in)), NULL, 0);
    if (status == 0)
        kernel_inode_note_write(inode, in.offset + in.length);
    rw_lock_release(&inode->lock);
    return status;
}

int sys_fallocate(struct task *t, int fd, off_t offset, off_t bytes)
{
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    signals_enter(t, SYS_fallocate, fd, 0, offset);
    const int status = open_file_writes(file) ? allocate(t, file, offset, bytes) : -EBADF;
    open_file_put(file);
    return signals_leave(t, status);
}

/* Linux limits it to the size of the source that it knows. */
static int copy(struct task *t, struct open_file *from, struct open_file *to, size_t bytes)
{
    const struct fuse_copy_file_range_in in = {
        .fh_in = from->handle,
        .off_in = (uint64_t)from->position,
        .nodeid_out = to->inode->nodeid,
        .fh_out = to->handle,
        .off_out = (uint64_t)to->position,
        .len = min_of(bytes, excess_of(from->inode->attr.size, (uint64_t)from->position))};
    struct fuse_write_out out = {0};
    if (in.len == 0)
        return 0;
    rw_lock_write(&to->inode->lock);
    remove_privileges(t, to->inode);
    const int status = kernel_request_call(
        t, kernel_inode_request(from->inode, FUSE_COPY_FILE_RANGE, &in, sizeof(in)), &out,
        sizeof(out));
    if (status >= 0) {
        from->position += out.size;
        to->position += out.size;
        kernel_inode_note_write(to->inode, (uint64_t)to->position);
    }
    rw_lock_release(&to->inode->lock);
    return status < 0 ? status : (int)out.size;
}

ssize_t sys_copy_file_range(struct task *t, int from_fd, int to_fd, size_t bytes)
{
    struct open_file *from = open_file_get(t, from_fd);
    struct open_file *to = open_file_get(t, to_fd);
    const bool is_valid =
        from && to && open_file_reads(from) && open_file_writes(to) && !(to->flags & O_APPEND);
    signals_enter(t, SYS_copy_file_range, from_fd, 0, to_fd);
    const int result = is_valid ? copy(t, from, to, bytes) : -EBADF;
    open_file_put(from);
    open_file_put(to);
    return signals_leave(t, result);
}
