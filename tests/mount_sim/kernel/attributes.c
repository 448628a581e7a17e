/* SPDX-License-Identifier: MIT */
/*
 * attributes.c - stat(2), the calls that send SETATTR, and extended attributes.
 *
 * A change holds the inode's lock. fstat(2) and fchmod(2) send no handle, but ftruncate(2) does.
 */
#include <errno.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "kernel/open_files.h"
#include "kernel/path_walk.h"
#include "kernel/signals.h"

typedef int action_fn(struct task *t, struct dentry *dentry, void *ctx);

static int act_on_path(struct task *t, long call, const char *path, action_fn *act, void *ctx)
{
    signals_enter(t, call, AT_FDCWD, 0, 0);
    return signals_leave(t, path_walk_and_act(t, path, WALK_FOLLOW, act, ctx));
}

static int act_on_descriptor(struct task *t, long call, int fd, action_fn *act, void *ctx)
{
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    signals_enter(t, call, fd, 0, 0);
    const int result = act(t, file->dentry, ctx);
    open_file_put(file);
    return signals_leave(t, result);
}

/* ---- stat ---- */

static int get_attributes(struct task *t, struct dentry *dentry, void *out)
{
    struct fuse_attr attr;
    const int status = kernel_inode_refresh(t, dentry->inode, NULL, STATX_BASIC_STATS, &attr);
    if (status < 0)
        return status;
    *(struct stat *)out = (struct stat){.st_dev = dentry->mount->device,
                                        .st_ino = attr.ino,
                                        .st_mode = attr.mode,
                                        .st_nlink = attr.nlink,
                                        .st_uid = attr.uid,
                                        .st_gid = attr.gid,
                                        .st_size = (off_t)attr.size,
                                        .st_blocks = (blkcnt_t)attr.blocks,
                                        .st_atim = {(time_t)attr.atime, attr.atimensec},
                                        .st_mtim = {(time_t)attr.mtime, attr.mtimensec},
                                        .st_ctim = {(time_t)attr.ctime, attr.ctimensec}};
    return 0;
}

int sys_stat(struct task *t, const char *path, struct stat *out)
{
    return act_on_path(t, SYS_statx, path, get_attributes, out);
}

int sys_lstat(struct task *t, const char *path, struct stat *out)
{
    signals_enter(t, SYS_statx, AT_FDCWD, 0, AT_SYMLINK_NOFOLLOW);
    return signals_leave(t, path_walk_and_act(t, path, 0, get_attributes, out));
}

int sys_fstat(struct task *t, int fd, struct stat *out)
{
    return act_on_descriptor(t, SYS_fstat, fd, get_attributes, out);
}

static int ask_for_space(struct task *t, struct dentry *dentry, void *ctx)
{
    (void)ctx;
    struct fuse_statfs_out out;
    struct kernel_request *r = kernel_inode_request(dentry->inode, FUSE_STATFS, NULL, 0);
    return kernel_request_call(t, r, &out, sizeof(out));
}

int sys_statfs(struct task *t, const char *path)
{
    return act_on_path(t, SYS_statfs, path, ask_for_space, NULL);
}

/* ---- SETATTR ---- */

/* By the attributes that the kernel has. */
static int may_set(struct task *t, struct kernel_inode *inode, const struct fuse_setattr_in *in)
{
    const struct task_group *process = t->process;
    const bool is_owner = kernel_inode_is_owned(t, inode);
    const bool gives_away =
        ((in->valid & FATTR_UID) && in->uid != inode->attr.uid) ||
        ((in->valid & FATTR_GID) && in->gid != inode->attr.gid && in->gid != process->group);
    if ((in->valid & (FATTR_MODE | FATTR_UID | FATTR_GID)) && !is_owner)
        return -EPERM;
    if (gives_away && process->user != 0)
        return -EPERM;
    return (in->valid & FATTR_MTIME_NOW) && !is_owner ? kernel_inode_permit(t, inode, W_OK) : 0;
}

static int send_setattr(struct task *t, struct kernel_inode *inode,
                        const struct fuse_setattr_in *in)
{
    struct fuse_attr_out out;
    inode->is_truncating = in->valid & FATTR_SIZE;
    struct kernel_request *r = kernel_inode_request(inode, FUSE_SETATTR, in, sizeof(*in));
    const int status = kernel_request_call(t, r, &out, sizeof(out));
    inode->is_truncating = false;
    if (status == -EINTR)
        inode->stale |= STATX_BASIC_STATS;
    if (status < 0)
        return status;
    kernel_inode_take_attr(inode, &out, KERNEL_INODE_ANY_VERSION);
    inode->knows_acl = false;
    return 0;
}

static int set_attributes(struct task *t, struct dentry *dentry, void *ctx)
{
    struct kernel_inode *inode = dentry->inode;
    struct fuse_setattr_in in = *(const struct fuse_setattr_in *)ctx;
    rw_lock_write(&inode->lock);
    if (in.valid & FATTR_MODE)
        in.mode |= inode->attr.mode & S_IFMT;
    if ((in.valid & (FATTR_UID | FATTR_GID)) && !kernel_inode_is_directory(inode)) {
        (void)kernel_inode_ask_capabilities(t, inode);
        in.valid |= FATTR_KILL_SUIDGID;
    }
    int status = may_set(t, inode, &in);
    if (status == 0)
        status = send_setattr(t, inode, &in);
    rw_lock_release(&inode->lock);
    return status;
}

static int set_size(struct task *t, struct dentry *dentry, const struct open_file *file, off_t size)
{
    struct fuse_setattr_in in = {.valid = FATTR_SIZE | FATTR_LOCKOWNER | (file ? FATTR_FH : 0) |
                                          (t->process->user ? FATTR_KILL_SUIDGID : 0),
                                 .fh = file ? file->handle : 0,
                                 .size = (uint64_t)size,
                                 .lock_owner = t->process->lock_owner};
    (void)kernel_inode_ask_capabilities(t, dentry->inode);
    return set_attributes(t, dentry, &in);
}

static int truncate_by_name(struct task *t, struct dentry *dentry, void *size)
{
    if (kernel_inode_is_directory(dentry->inode))
        return -EISDIR;
    const int status = kernel_inode_permit(t, dentry->inode, W_OK);
    return status < 0 ? status : set_size(t, dentry, NULL, *(const off_t *)size);
}

int sys_truncate(struct task *t, const char *path, off_t size)
{
    return size < 0 ? -EINVAL : act_on_path(t, SYS_truncate, path, truncate_by_name, &size);
}

int sys_ftruncate(struct task *t, int fd, off_t size)
{
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    signals_enter(t, SYS_ftruncate, fd, size, 0);
    const int status =
        size >= 0 && open_file_writes(file) ? set_size(t, file->dentry, file, size) : -EINVAL;
    open_file_put(file);
    return signals_leave(t, status);
}

int sys_chmod(struct task *t, const char *path, mode_t mode)
{
    struct fuse_setattr_in in = {.valid = FATTR_MODE, .mode = mode & ALLPERMS};
    return act_on_path(t, SYS_fchmodat, path, set_attributes, &in);
}

int sys_fchmod(struct task *t, int fd, mode_t mode)
{
    struct fuse_setattr_in in = {.valid = FATTR_MODE, .mode = mode & ALLPERMS};
    return act_on_descriptor(t, SYS_fchmod, fd, set_attributes, &in);
}

int sys_chown(struct task *t, const char *path, uid_t user, gid_t group)
{
    struct fuse_setattr_in in = {.valid = FATTR_UID | FATTR_GID, .uid = user, .gid = group};
    return act_on_path(t, SYS_fchownat, path, set_attributes, &in);
}

int sys_touch(struct task *t, const char *path)
{
    struct fuse_setattr_in in = {.valid =
                                     FATTR_ATIME | FATTR_ATIME_NOW | FATTR_MTIME | FATTR_MTIME_NOW};
    return act_on_path(t, SYS_utimensat, path, set_attributes, &in);
}

/* ---- Extended attributes ---- */

struct xattr {
    const char *name;
    void *out;
    const void *value;
    size_t bytes;
    int flags;
    bool removes;
};

static int may_use_xattr(struct task *t, struct kernel_inode *inode, const char *name, int access)
{
    static const char trusted[] = "trusted.";
    if (strncmp(name, trusted, strlen(trusted)) != 0)
        return kernel_inode_permit(t, inode, access);
    if (t->process->user == 0)
        return 0;
    return access == W_OK ? -EPERM : -ENODATA;
}

static int get_xattr(struct task *t, struct dentry *dentry, void *ctx)
{
    const struct xattr *x = ctx;
    const struct fuse_getxattr_in in = {.size = (uint32_t)x->bytes};
    struct fuse_getxattr_out out;
    int status = may_use_xattr(t, dentry->inode, x->name, R_OK);
    if (status < 0)
        return status;
    struct kernel_request *r = kernel_inode_request(dentry->inode, FUSE_GETXATTR, &in, sizeof(in));
    kernel_request_add_name(r, x->name);
    if (x->bytes > 0)
        return kernel_request_call_for_data(t, r, x->out, x->bytes);
    status = kernel_request_call(t, r, &out, sizeof(out));
    return status < 0 ? status : (int)out.size;
}

static struct kernel_request *request_to_change(const struct kernel_inode *inode,
                                                const struct xattr *x)
{
    const struct fuse_setxattr_in in = {.size = (uint32_t)x->bytes, .flags = (uint32_t)x->flags};
    if (x->removes)
        return kernel_inode_request(inode, FUSE_REMOVEXATTR, x->name, strlen(x->name) + 1);
    struct kernel_request *r =
        kernel_inode_request(inode, FUSE_SETXATTR, &in, FUSE_COMPAT_SETXATTR_IN_SIZE);
    kernel_request_add_name(r, x->name);
    kernel_request_add(r, x->value, x->bytes);
    return r;
}

static int change_xattr(struct task *t, struct dentry *dentry, void *ctx)
{
    const struct xattr *x = ctx;
    struct kernel_inode *inode = dentry->inode;
    rw_lock_write(&inode->lock);
    int status = may_use_xattr(t, inode, x->name, W_OK);
    if (status == 0)
        status = kernel_request_call(t, request_to_change(inode, x), NULL, 0);
    if (status == 0)
        inode->stale |= STATX_CTIME;
    rw_lock_release(&inode->lock);
    return status;
}

ssize_t sys_getxattr(struct task *t, const char *path, const char *name, void *out, size_t bytes)
{
    struct xattr x = {.name = name, .out = out, .bytes = bytes};
    return act_on_path(t, SYS_getxattr, path, get_xattr, &x);
}

ssize_t sys_fgetxattr(struct task *t, int fd, const char *name, void *out, size_t bytes)
{
    struct xattr x = {.name = name, .out = out, .bytes = bytes};
    return act_on_descriptor(t, SYS_fgetxattr, fd, get_xattr, &x);
}

int sys_setxattr(struct task *t, const char *path, const char *name, const void *value,
                 size_t bytes, int flags)
{
    struct xattr x = {.name = name, .value = value, .bytes = bytes, .flags = flags};
    return act_on_path(t, SYS_setxattr, path, change_xattr, &x);
}

int sys_fsetxattr(struct task *t, int fd, const char *name, const void *value, size_t bytes,
                  int flags)
{
    struct xattr x = {.name = name, .value = value, .bytes = bytes, .flags = flags};
    return act_on_descriptor(t, SYS_fsetxattr, fd, change_xattr, &x);
}

int sys_removexattr(struct task *t, const char *path, const char *name)
{
    struct xattr x = {.name = name, .removes = true};
    return act_on_path(t, SYS_removexattr, path, change_xattr, &x);
}
