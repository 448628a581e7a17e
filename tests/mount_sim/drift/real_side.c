/* SPDX-License-Identifier: MIT */
/*
 * real_side.c - real_side MOUNTPOINT LOG: runs the cases of side.h with real system calls.
 *
 * The daemon appends the requests to the same log (log_requests.c).
 */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/statfs.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drift/side.h"
#include "kernel/system_calls.h"

#pragma GCC diagnostic ignored "-Wunused-parameter" /* the task, which is the caller here */

/* Above the descriptors of the cases. */
enum { LOG_FD = 100, ROOT_FD, SENDING_FD, RECEIVING_FD };

enum { LINE_BYTES = 1024, POLL_US = 1000, SHORT_ENTRY_BYTES = 24 };

struct real_task {
    struct task task;
    side_program *program;
    pthread_t thread;
};

static const char *mountpoint, *log_path;

static int result_of(long result)
{
    return result < 0 ? -errno : (int)result;
}

static void must(bool has_succeeded, const char *what)
{
    if (has_succeeded)
        return;
    perror(what);
    _exit(1);
}

/* At most one of a call's paths may be absolute. */
static const char *real(const char *path)
{
    static char joined[PATH_MAX];
    if (path[0] != '/')
        return path;
    snprintf(joined, sizeof(joined), "%s%s", mountpoint, path);
    return joined;
}

/* ---- side.h ---- */

/* The daemon reads in order, so it has logged every RELEASE when it answers the STATFS. */
void side_log(const char *format, ...)
{
    char line[LINE_BYTES];
    struct statfs ignored;
    va_list arguments;
    va_start(arguments, format);
    const int bytes = vsnprintf(line, sizeof(line) - 1, format, arguments);
    va_end(arguments);
    line[bytes] = '\n';
    setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
    must(fstatfs(ROOT_FD, &ignored) == 0, "fstatfs");
    must(write(LOG_FD, line, (size_t)bytes + 1) > 0, log_path);
}

void side_await_lock_request(const struct task *t)
{
    char line[LINE_BYTES], sender[LINE_BYTES];
    snprintf(sender, sizeof(sender), " pid=%d ", t->id);
    for (bool is_found = false; !is_found; usleep(POLL_US)) {
        FILE *log = fopen(log_path, "re");
        must(log != NULL, log_path);
        while (!is_found && fgets(line, sizeof(line), log))
            is_found = strstr(line, " SETLKW ") && strstr(line, sender);
        fclose(log);
    }
}

static void *run(void *arg)
{
    struct real_task *self = arg;
    side_log("task %d", gettid());
    self->program(&self->task);
    return NULL;
}

static struct real_task *new_task(side_program *program)
{
    struct real_task *task = calloc(1, sizeof(*task));
    must(task != NULL, "calloc");
    task->program = program;
    return task;
}

struct task *side_fork(struct task *t, side_program *program)
{
    struct real_task *child = new_task(program);
    child->task.id = fork();
    must(child->task.id >= 0, "fork");
    if (child->task.id > 0)
        return &child->task;
    run(child);
    _exit(0);
}

struct task *side_clone_thread(struct task *t, side_program *program)
{
    struct real_task *task = new_task(program);
    must(pthread_create(&task->thread, NULL, run, task) == 0, "pthread_create");
    return &task->task;
}

/* ---- The calls that are more than one line ---- */

/* It repeats until the next line of the log, in case it comes before the call has begun. */
void sys_alarm(struct task *t, uint64_t after_us)
{
    const struct timeval period = {.tv_usec = (suseconds_t)after_us};
    setitimer(ITIMER_REAL, &(struct itimerval){period, period}, NULL);
}

static int pass_descriptor(int fd)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {.header = {CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
    struct msghdr message = {.msg_control = &control, .msg_controllen = sizeof(control)};
    memcpy(CMSG_DATA(&control.header), &fd, sizeof(fd));
    if (fd >= 0)
        return result_of(sendmsg(SENDING_FD, &message, 0));
    must(recvmsg(RECEIVING_FD, &message, 0) == 0, "recvmsg");
    memcpy(&fd, CMSG_DATA(&control.header), sizeof(fd));
    return fd;
}

/* Only counts the names, which must have at most four bytes. */
int sys_getdents(struct task *t, int fd, struct listed_name *out, int most)
{
    char entries[LINE_BYTES];
    const int bytes = result_of(getdents64(fd, entries, (size_t)most * SHORT_ENTRY_BYTES));
    return bytes < 0 ? bytes : bytes / SHORT_ENTRY_BYTES;
}

/* ---- The others ---- */

/* clang-format off */
#define REAL(type, name, call, ...) \
    type name(struct task *t __VA_OPT__(,) __VA_ARGS__) { return result_of(call); }

REAL(int, sys_open, open(real(path), flags, mode), const char *path, int flags, mode_t mode)
REAL(int, sys_close, close(fd), int fd)
REAL(int, sys_dup, dup(fd), int fd)
REAL(int, sys_dup2, dup2(fd, new_fd), int fd, int new_fd)
REAL(ssize_t, sys_read, read(fd, out, bytes), int fd, void *out, size_t bytes)
REAL(ssize_t, sys_pread, pread(fd, out, bytes, offset),
     int fd, void *out, size_t bytes, off_t offset)
REAL(ssize_t, sys_write, write(fd, data, bytes), int fd, const void *data, size_t bytes)
REAL(ssize_t, sys_write_dsync, pwritev2(fd, &(struct iovec){(void *)data, bytes}, 1, -1, RWF_DSYNC),
     int fd, const void *data, size_t bytes)
REAL(ssize_t, sys_pwrite, pwrite(fd, data, bytes, offset),
     int fd, const void *data, size_t bytes, off_t offset)
REAL(off_t, sys_lseek, lseek(fd, offset, whence), int fd, off_t offset, int whence)
REAL(int, sys_fsync, fsync(fd), int fd)
REAL(int, sys_fdatasync, fdatasync(fd), int fd)
REAL(int, sys_fallocate, fallocate(fd, 0, offset, bytes), int fd, off_t offset, off_t bytes)
REAL(ssize_t, sys_copy_file_range, copy_file_range(from_fd, NULL, to_fd, NULL, bytes, 0),
     int from_fd, int to_fd, size_t bytes)
REAL(int, sys_stat, stat(real(path), out), const char *path, struct stat *out)
REAL(int, sys_lstat, lstat(real(path), out), const char *path, struct stat *out)
REAL(int, sys_fstat, fstat(fd, out), int fd, struct stat *out)
REAL(int, sys_statfs, statfs(real(path), &(struct statfs){0}), const char *path)
REAL(int, sys_truncate, truncate(real(path), size), const char *path, off_t size)
REAL(int, sys_ftruncate, ftruncate(fd, size), int fd, off_t size)
REAL(int, sys_chmod, chmod(real(path), mode), const char *path, mode_t mode)
REAL(int, sys_fchmod, fchmod(fd, mode), int fd, mode_t mode)
REAL(int, sys_chown, chown(real(path), user, group), const char *path, uid_t user, gid_t group)
REAL(int, sys_touch, utimensat(AT_FDCWD, real(path), NULL, 0), const char *path)
REAL(ssize_t, sys_getxattr, getxattr(real(path), name, out, bytes),
     const char *path, const char *name, void *out, size_t bytes)
REAL(ssize_t, sys_fgetxattr, fgetxattr(fd, name, out, bytes),
     int fd, const char *name, void *out, size_t bytes)
REAL(int, sys_setxattr, setxattr(real(path), name, value, bytes, flags),
     const char *path, const char *name, const void *value, size_t bytes, int flags)
REAL(int, sys_fsetxattr, fsetxattr(fd, name, value, bytes, flags),
     int fd, const char *name, const void *value, size_t bytes, int flags)
REAL(int, sys_removexattr, removexattr(real(path), name), const char *path, const char *name)
REAL(int, sys_chdir, chdir(real(path)), const char *path)
REAL(int, sys_getcwd, getcwd((char[PATH_MAX]){0}, PATH_MAX) ? 0 : -1)
REAL(int, sys_mkdir, mkdir(real(path), mode), const char *path, mode_t mode)
REAL(int, sys_rmdir, rmdir(real(path)), const char *path)
REAL(int, sys_unlink, unlink(real(path)), const char *path)
REAL(int, sys_link, link(real(from), real(to)), const char *from, const char *to)
REAL(int, sys_symlink, symlink(target, real(path)), const char *target, const char *path)
REAL(ssize_t, sys_readlink, readlink(real(path), out, bytes),
     const char *path, char *out, size_t bytes)
REAL(int, sys_rename, renameat2(AT_FDCWD, real(from), AT_FDCWD, real(to), flags),
     const char *from, const char *to, unsigned flags)
REAL(int, sys_flock, flock(fd, operation), int fd, int operation)
REAL(int, sys_fcntl_lock, fcntl(fd, command, lock), int fd, int command, struct flock *lock)
REAL(int, sys_exec, execl("/bin/true", "true", NULL))
REAL(int, sys_setsid, setsid() < 0 ? -1 : 0)
REAL(int, sys_setuid, setgid(group) < 0 ? -1 : setuid(user), uid_t user, gid_t group)
REAL(int, sys_sleep, usleep((useconds_t)us), uint64_t us)
REAL(pid_t, sys_wait, waitpid(child->id, NULL, 0), const struct task *child)
REAL(int, sys_join, pthread_join(((const struct real_task *)thread)->thread, NULL),
     const struct task *thread)

int sys_send_descriptor(struct task *t, int socket, int fd) { return pass_descriptor(fd); }
int sys_receive_descriptor(struct task *t, int socket) { return pass_descriptor(-1); }
void sys_exit_group(struct task *t) { _exit(0); }
void task_kill(struct task *t) { kill(t->id, SIGKILL); }
bool task_is_killed(const struct task *t) { return false; }
static void on_alarm(int signal) {}
/* clang-format on */

static void move_descriptor(int fd, int to, const char *what)
{
    must(fd >= 0 && dup3(fd, to, O_CLOEXEC) == to && close(fd) == 0, what);
}

int main(int argc, char **argv)
{
    int sockets[2];
    if (argc != 3) {
        fputs("usage: real_side MOUNTPOINT LOG\n", stderr);
        return 2;
    }
    mountpoint = argv[1];
    log_path = argv[2];
    umask(TASK_UMASK);
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm}, NULL);
    move_descriptor(open(log_path, O_WRONLY | O_APPEND), LOG_FD, log_path);
    move_descriptor(open(mountpoint, O_PATH), ROOT_FD, mountpoint);
    must(socketpair(AF_UNIX, SOCK_DGRAM, 0, sockets) == 0, "socketpair");
    move_descriptor(sockets[0], SENDING_FD, "socketpair");
    move_descriptor(sockets[1], RECEIVING_FD, "socketpair");
    must(chdir(mountpoint) == 0, mountpoint);
    cases_run(&(struct task){0});
    return 0;
}
