/* SPDX-License-Identifier: MIT */
/*
 * locks.c - flock(2) and the locks of fcntl(2).
 *
 * The kernel keeps no record of a FUSE file's locks, and sends no unlock of its own: the daemon
 * learns of a close by FLUSH and RELEASE. A directory's locks stay in the kernel, and are not
 * modelled.
 */
#include <errno.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "kernel/open_files.h"
#include "kernel/signals.h"
#include "schedule/outcome.h"

static struct kernel_request *request_for(const struct open_file *file, uint32_t opcode,
                                          const struct fuse_lk_in *in)
{
    if (kernel_inode_is_directory(file->inode))
        fail("simulator: locks on directories are not modelled");
    return kernel_inode_request(file->inode, opcode, in, sizeof(*in));
}

static int set_lock(struct task *t, const struct open_file *file, struct fuse_lk_in in, bool waits)
{
    in.lk.pid = in.lk.type == F_UNLCK ? 0 : (uint32_t)task_visible_id(t, t->process->id);
    return kernel_request_call(t, request_for(file, waits ? FUSE_SETLKW : FUSE_SETLK, &in), NULL,
                               0);
}

int sys_flock(struct task *t, int fd, int operation)
{
    const int kind = operation & ~LOCK_NB;
    if (kind != LOCK_SH && kind != LOCK_EX && kind != LOCK_UN)
        return -EINVAL;
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    const struct fuse_lk_in in = {.fh = file->handle,
                                  .owner = file->lock_owner,
                                  .lk = {.end = INT64_MAX,
                                         .type = kind == LOCK_SH   ? F_RDLCK
                                                 : kind == LOCK_EX ? F_WRLCK
                                                                   : F_UNLCK},
                                  .lk_flags = FUSE_LK_FLOCK};
    signals_enter(t, SYS_flock, fd, operation, 0);
    const int status = set_lock(t, file, in, !(operation & LOCK_NB));
    file->has_flocked |= status == 0;
    open_file_put(file);
    return signals_leave(t, status);
}

/* A holder that is no process of this node has the ID 0. */
static int get_lock(struct task *t, const struct open_file *file, const struct fuse_lk_in *in,
                    bool is_of_file, struct flock *lock)
{
    struct fuse_lk_out out;
    const int status = kernel_request_call(t, request_for(file, FUSE_GETLK, in), &out, sizeof(out));
    if (status < 0)
        return status;
    lock->l_type = (short)out.lk.type;
    if (out.lk.type == F_UNLCK)
        return 0;
    const struct task *holder = task_find((pid_t)out.lk.pid);
    lock->l_start = (off_t)out.lk.start;
    lock->l_len = out.lk.end == INT64_MAX ? 0 : (off_t)(out.lk.end - out.lk.start + 1);
    lock->l_pid = is_of_file ? -1 : holder && holder->node == t->node ? holder->id : 0;
    return 0;
}

static int use_range(struct task *t, int fd, const struct open_file *file, int command,
                     struct flock *lock)
{
    const bool is_of_file =
        command == F_OFD_GETLK || command == F_OFD_SETLK || command == F_OFD_SETLKW;
    const struct fuse_lk_in in = {
        .fh = file->handle,
        .owner = is_of_file ? file->lock_owner : t->process->lock_owner,
        .lk = {.start = (uint64_t)lock->l_start,
               .end = lock->l_len ? (uint64_t)(lock->l_start + lock->l_len - 1) : INT64_MAX,
               .type = (uint32_t)lock->l_type}};
    if (lock->l_whence != SEEK_SET || lock->l_start < 0 || lock->l_len < 0)
        return -EINVAL;
    if (command == F_GETLK || command == F_OFD_GETLK)
        return lock->l_type == F_UNLCK ? -EINVAL : get_lock(t, file, &in, is_of_file, lock);
    if ((lock->l_type == F_RDLCK && !open_file_reads(file)) ||
        (lock->l_type == F_WRLCK && !open_file_writes(file)))
        return -EBADF;
    const int status = set_lock(t, file, in, command == F_SETLKW || command == F_OFD_SETLKW);
    /* Another thread has closed the descriptor meanwhile. The daemon is not told. */
    if (status == 0 && !is_of_file && lock->l_type != F_UNLCK && task_file(t, fd) != file)
        return -EBADF;
    return status;
}

int sys_fcntl_lock(struct task *t, int fd, int command, struct flock *lock)
{
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    signals_enter(t, SYS_fcntl, fd, command, 0);
    const int status = use_range(t, fd, file, command, lock);
    open_file_put(file);
    return signals_leave(t, status);
}
