/* SPDX-License-Identifier: MIT */
/*
 * system_calls.h - the system calls on files that a simulated program can make.
 *
 * Each sends the FUSE requests that Linux sends, holds the locks that Linux holds meanwhile, and
 * returns what the system call would: a result, or a negative errno. Flags and structures are
 * those of the C library. The calls about processes are in task.h.
 *
 * A path that begins with "/" starts at the root of the task's mount, as does an absolute symbolic
 * link. Other paths start at the working directory. New descriptors start at 3.
 *
 * Thread: the task's own fiber.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_SYSTEM_CALLS_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_SYSTEM_CALLS_H

#include <fcntl.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "kernel/task.h"

/* ---- Descriptors ---- */

/*
 * Knows the access modes and O_CREAT, O_EXCL, O_TRUNC, O_APPEND, O_NONBLOCK, O_SYNC, O_DSYNC,
 * O_CLOEXEC, O_DIRECTORY and O_NOFOLLOW.
 */
int sys_open(struct task *t, const char *path, int flags, mode_t mode);
int sys_close(struct task *t, int fd);
int sys_dup(struct task *t, int fd);
int sys_dup2(struct task *t, int fd, int new_fd); /* drops the error of closing new_fd */

/* Sends a descriptor over one of the node's Unix sockets, which are numbered from 0. */
enum { KERNEL_SOCKETS = 4 };
int sys_send_descriptor(struct task *t, int socket, int fd);
int sys_receive_descriptor(struct task *t, int socket); /* waits for one, or for a signal */

/* ---- Content ---- */

/* A transfer of more than the mount's max_write is split, as by Linux. */
ssize_t sys_read(struct task *t, int fd, void *out, size_t bytes);
ssize_t sys_pread(struct task *t, int fd, void *out, size_t bytes, off_t offset);
ssize_t sys_write(struct task *t, int fd, const void *data, size_t bytes);
ssize_t sys_write_dsync(struct task *t, int fd, const void *data, size_t bytes); /* RWF_DSYNC */
ssize_t sys_pwrite(struct task *t, int fd, const void *data, size_t bytes, off_t offset);
off_t sys_lseek(struct task *t, int fd, off_t offset, int whence); /* SEEK_SET, _CUR or _END */
int sys_fsync(struct task *t, int fd);                             /* also of a directory */
int sys_fdatasync(struct task *t, int fd);
int sys_fallocate(struct task *t, int fd, off_t offset, off_t bytes); /* with mode 0 */
ssize_t sys_copy_file_range(struct task *t, int from_fd, int to_fd,
                            size_t bytes); /* at positions */

/* ---- Attributes ---- */

int sys_stat(struct task *t, const char *path, struct stat *out);
int sys_lstat(struct task *t, const char *path, struct stat *out);
int sys_fstat(struct task *t, int fd, struct stat *out);
int sys_statfs(struct task *t, const char *path); /* without its answer */
int sys_truncate(struct task *t, const char *path, off_t size);
int sys_ftruncate(struct task *t, int fd, off_t size);
int sys_chmod(struct task *t, const char *path, mode_t mode);
int sys_fchmod(struct task *t, int fd, mode_t mode);
int sys_chown(struct task *t, const char *path, uid_t user, gid_t group);
int sys_touch(struct task *t, const char *path); /* utimensat(2) with the current time */

/* Names in "user." and "trusted."; ACLs are not modelled. */
ssize_t sys_getxattr(struct task *t, const char *path, const char *name, void *out, size_t bytes);
ssize_t sys_fgetxattr(struct task *t, int fd, const char *name, void *out, size_t bytes);
int sys_setxattr(struct task *t, const char *path, const char *name, const void *value,
                 size_t bytes, int flags);
int sys_fsetxattr(struct task *t, int fd, const char *name, const void *value, size_t bytes,
                  int flags);
int sys_removexattr(struct task *t, const char *path, const char *name);

/* ---- Names ---- */

int sys_chdir(struct task *t, const char *path);
int sys_getcwd(struct task *t); /* without its answer */
int sys_mkdir(struct task *t, const char *path, mode_t mode);
int sys_rmdir(struct task *t, const char *path);
int sys_unlink(struct task *t, const char *path);
int sys_link(struct task *t, const char *from, const char *to);
int sys_symlink(struct task *t, const char *target, const char *path);
ssize_t sys_readlink(struct task *t, const char *path, char *out, size_t bytes);

/* `flags`: 0, RENAME_NOREPLACE or RENAME_EXCHANGE. */
int sys_rename(struct task *t, const char *from, const char *to, unsigned flags);

enum { KERNEL_NAME_BYTES = 256 };

struct listed_name {
    uint64_t ino;
    unsigned char type; /* DT_REG and so on */
    char name[KERNEL_NAME_BYTES];
};

/*
 * The next names of an open directory, with "." and "..": their count, or 0 at the end. `most`
 * stands for the size of the caller's buffer. sys_lseek() to 0 rewinds.
 */
int sys_getdents(struct task *t, int fd, struct listed_name *out, int most);

/* ---- Locks ---- */

int sys_flock(struct task *t, int fd, int operation);

/*
 * F_GETLK, F_SETLK, F_SETLKW, whose owner is the table of descriptors, or their F_OFD_ forms, whose
 * owner is the open file. l_whence must be SEEK_SET.
 */
int sys_fcntl_lock(struct task *t, int fd, int command, struct flock *lock);

#endif
