/* SPDX-License-Identifier: MIT */
/* proc.c - /proc and the calls about processes, answered from kernel.c's. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "explore.h"

enum { FIRST_FD = 1000, TEXT_BYTES = 512, DOTS = 2 };

static struct entry {
    bool is_open;
    pid_t pid;
    char name[32];
    off_t position;
    struct kinode *inode; /* opened with O_PATH */
} entries[80];

static struct entry *entry_of(int fd)
{
    return fd >= FIRST_FD ? &entries[fd - FIRST_FD] : NULL;
}

static int refuse(int error)
{
    errno = error;
    return -1;
}

/* "/proc/PID/NAME". NULL: it is a real path. */
static const char *split(const char *path, pid_t *pid)
{
    char *rest;
    if (strncmp(path, "/proc", 5) != 0)
        return NULL;
    *pid = path[5] ? (pid_t)strtol(path + 6, &rest, 10) : 0;
    return !path[5] || !*rest ? "" : rest + 1;
}

static struct file *file_of(pid_t pid, const char *name)
{
    const struct task *p = task_of(pid);
    const char *slash = strchr(name, '/');
    return p && slash && atoi(slash + 1) >= 0 && atoi(slash + 1) < FDS ? p->fds[atoi(slash + 1)]
                                                                       : NULL;
}

/* Its length, or -1. */
static int text_of(pid_t pid, const char *name, char *out)
{
    const struct task *p = task_of(pid);
    const struct file *f = file_of(pid, name);
    struct statx st;
    if (!p)
        return -1;
    if (strcmp(name, "status") == 0)
        return sprintf(
            out,
            "Name:\tsh\nUmask:\t0022\nState:\tS\nTgid:\t%d\nPPid:\t%d\nUid:\t0\t0\t0\t0\n"
            "Gid:\t0\t0\t0\t0\nGroups:\t\nThreads:\t1\nSigPnd:\t%x\nShdPnd:\t%x\n"
            "SigBlk:\t0\nCapEff:\t1ffffffffff\nCapAmb:\t0\n",
            pid, p->parent, p->is_killed && p->phase == LIVES ? 0x100 : 0,
            p->is_killed ? 0x100 : 0);
    if (strcmp(name, "stat") == 0)
        return sprintf(out, "%d (sh) S %d 0 %d 0 0 0 0 0 0 0 0 0 0 0 0 0 1 0 %ju 0\n", pid,
                       p->parent, p->session, p->started_us / (10 * MS));
    if (strcmp(name, "statm") == 0)
        return sprintf(out, p->phase == LIVES ? "9 9 9 9 0 9 0\n" : "0 0 0 0 0 0 0\n");
    if (strcmp(name, "syscall") == 0)
        return sprintf(out, "%ld 0x%lx 0x0 0x%lx 0x0 0x0 0x0 0x7ffc00000000 0x1\n", p->call,
                       p->arguments[0], p->arguments[2]);
    if (strcmp(name, "comm") == 0)
        return sprintf(out, "sh\n");
    if (strcmp(name, "uid_map") == 0 || strcmp(name, "gid_map") == 0)
        return sprintf(out, "0 0 4294967295\n");
    if (f && kinode_statx(f->inode, 0, &st) == 0)
        return sprintf(out, "pos:\t%ju\nflags:\t0%o\nmnt_id:\t%d\nino:\t%ju\n", f->position,
                       f->flags, 100 + p->node, (uintmax_t)st.stx_ino);
    return strchr(name, '/') ? -1 : 0; /* maps, and the directories */
}

WRAP(int, open64, const char *path, int flags, mode_t mode)
{
    char text[TEXT_BYTES];
    pid_t pid;
    const char *name = split(path, &pid);
    if (!name)
        return __real_open64(path, flags, mode);
    if (path[5] && text_of(pid, name, text) < 0)
        return refuse(ENOENT);
    struct entry *e = entries;
    while (e->is_open)
        e++;
    *e = (struct entry){.is_open = true, .pid = pid};
    snprintf(e->name, sizeof(e->name), "%s", name);
    if (flags & O_PATH)
        kinode_get(e->inode = file_of(pid, name)->inode);
    return FIRST_FD + (int)(e - entries);
}

WRAP(FILE *, fopen64, const char *path, const char *mode)
{
    char text[TEXT_BYTES];
    pid_t pid;
    const char *name = split(path, &pid);
    if (!name)
        return __real_fopen64(path, mode);
    const int bytes = text_of(pid, name, text);
    FILE *file = bytes < 0 ? NULL : fmemopen(NULL, TEXT_BYTES, "w+");
    if (file && fwrite(text, (size_t)bytes, 1, file) == 1)
        rewind(file);
    errno = ENOENT;
    return file;
}

WRAP(ssize_t, pread64, int fd, void *out, size_t bytes, off_t offset)
{
    char text[TEXT_BYTES];
    const struct entry *e = entry_of(fd);
    if (!e)
        return __real_pread64(fd, out, bytes, offset);
    const int length = text_of(e->pid, e->name, text);
    if (length <= offset)
        return length < 0 ? refuse(ESRCH) : 0;
    bytes = bytes < (size_t)(length - offset) ? bytes : (size_t)(length - offset);
    memcpy(out, text + offset, bytes);
    return (ssize_t)bytes;
}

/* Only libfuse reads with so large a buffer. */
WRAP(ssize_t, read, int fd, void *out, size_t bytes)
{
    struct entry *e = entry_of(fd);
    if (!e)
        return bytes > 1 << 20 ? kernel_read(fiber_node(), out) : __real_read(fd, out, bytes);
    const ssize_t got = __wrap_pread64(fd, out, bytes, e->position);
    e->position += got > 0 ? got : 0;
    return got;
}

WRAP(off_t, lseek64, int fd, off_t offset, int whence)
{
    return entry_of(fd) ? (entry_of(fd)->position = offset) : __real_lseek64(fd, offset, whence);
}

WRAP(int, close, int fd)
{
    struct entry *e = entry_of(fd);
    if (!e)
        return __real_close(fd);
    kinode_put(e->inode);
    e->is_open = false;
    return 0;
}

/* The number at this position of a listing, or -1. */
static int listed(const struct entry *e, int at)
{
    const struct task *p = task_of(e->pid);
    if (!e->pid)
        return task_of(FIRST_PID + at) ? FIRST_PID + at : -1;
    if (strcmp(e->name, "task") == 0)
        return p && at == 0 ? p->pid : -1;
    return p && at < FDS && p->fds[at] ? at : -1;
}

WRAP(ssize_t, getdents64, int fd, void *out, size_t bytes)
{
    struct entry *e = entry_of(fd);
    struct dirent64 found = {.d_reclen = 32};
    (void)bytes;
    for (e->position += e->position ? 0 : DOTS; e->position < DOTS + MOST_PROCESSES;) {
        const int number = listed(e, (int)e->position++ - DOTS);
        if (number < 0)
            continue;
        sprintf(found.d_name, "%d", number);
        memcpy(out, &found, found.d_reclen);
        return found.d_reclen;
    }
    return 0;
}

WRAP(int, statx, int fd, const char *path, int flags, unsigned mask, struct statx *out)
{
    pid_t pid;
    const char *name = split(path, &pid);
    if (!name && !entry_of(fd))
        return __real_statx(fd, path, flags, mask, out);
    if (name && !file_of(pid, name))
        return refuse(ENOENT);
    const int status = kinode_statx(name ? file_of(pid, name)->inode : entry_of(fd)->inode,
                                    flags & AT_STATX_FORCE_SYNC ? gettid() : 0, out);
    return status < 0 ? refuse(-status) : 0;
}

WRAP(int, stat64, const char *path, struct stat *out)
{
    return split(path, &(pid_t){0}) ? refuse(ENOENT) : __real_stat64(path, out);
}

WRAP(ssize_t, readlink, const char *path, char *out, size_t bytes)
{
    return strcmp(path, "/proc/self") == 0 ? snprintf(out, bytes, "%d", DAEMON_PID)
                                           : __real_readlink(path, out, bytes);
}

WRAP(int, tgkill, pid_t process, pid_t thread, int signal)
{
    return process == thread && task_of(thread) && !signal ? 0 : refuse(ESRCH);
}

WRAP(pid_t, getsid, pid_t pid)
{
    return task_of(pid) ? task_of(pid)->session : refuse(ESRCH);
}

WRAP(pid_t, getpgid, pid_t pid)
{
    return __wrap_getsid(pid);
}

WRAP(long, syscall, long number, long a, long b, long c, long d, long e)
{
    if (number == SYS_writev)
        return writev((int)a, (const struct iovec *)b, (int)c);
    if (number == SYS_capget) {
        ((struct __user_cap_data_struct *)b)->effective = UINT32_MAX;
        return task_of(((struct __user_cap_header_struct *)a)->pid) ? 0 : refuse(ESRCH);
    }
    if (number != SYS_kcmp)
        fail("explorer: system call %ld is not modelled", number);
    const struct task *p = task_of((pid_t)a), *q = task_of((pid_t)b);
    return p && q && p->fds[(int)d] && q->fds[(int)e] ? p->fds[(int)d] != q->fds[(int)e]
                                                      : refuse(EBADF);
}
