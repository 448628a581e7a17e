/* SPDX-License-Identifier: MIT */
/*
 * mount_calls.h - the system calls of Linux's new mount API, with the arguments and results of
 * their manual pages.
 *
 * glibc has wrappers only from 2.36 on, and the programs must run on 2.34
 * (packaging/check-glibc.sh).
 */
#ifndef RAFTFS_HOST_MOUNT_CALLS_H
#define RAFTFS_HOST_MOUNT_CALLS_H

#include <stddef.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef FSOPEN_CLOEXEC /* before glibc 2.36 */
#include <linux/mount.h>
#endif

static inline int sys_fsopen(const char *type, unsigned flags)
{
    return (int)syscall(SYS_fsopen, type, flags);
}

static inline int sys_fspick(int dir, const char *path, unsigned flags)
{
    return (int)syscall(SYS_fspick, dir, path, flags);
}

static inline int sys_fsconfig(int context, unsigned command, const char *key, const void *value,
                               int aux)
{
    return (int)syscall(SYS_fsconfig, context, command, key, value, aux);
}

static inline int sys_fsmount(int context, unsigned flags, unsigned attributes)
{
    return (int)syscall(SYS_fsmount, context, flags, attributes);
}

static inline int sys_open_tree(int dir, const char *path, unsigned flags)
{
    return (int)syscall(SYS_open_tree, dir, path, flags);
}

static inline int sys_move_mount(int from_dir, const char *from, int to_dir, const char *to,
                                 unsigned flags)
{
    return (int)syscall(SYS_move_mount, from_dir, from, to_dir, to, flags);
}

static inline int sys_mount_setattr(int dir, const char *path, unsigned flags,
                                    struct mount_attr *attr, size_t bytes)
{
    return (int)syscall(SYS_mount_setattr, dir, path, flags, attr, bytes);
}

#endif
