/* SPDX-License-Identifier: MIT */
/*
 * cases.c - every system call of the simulated kernel, in each form that changes its requests.
 *
 * The requests must not depend on timing or memory, so every case keeps these rules:
 *
 *  - Only one task makes calls at a time.
 *  - It keeps a file open if a call depends on the kernel still knowing its name.
 *  - It makes no lock owner after another has ended, because Linux reuses them.
 *  - A file on which flock(2) has failed also has one that succeeds. Point releases differ in
 *    whether its RELEASE would name the lock otherwise.
 *  - It reads or writes no O_RDWR file, which would use the page cache before Linux 6.6.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drift/side.h"
#include "kernel/system_calls.h"

enum { USER = 1234, GROUP = 5678, CREATES = O_WRONLY | O_CREAT, ALARM_US = 20 * 1000 };

#define CALL(call) note(t, #call, (long)(call))

static alignas(4096) char buffer[(1 << 20) + 100]; /* more than one request takes */
static struct stat st;
static int inherited; /* a descriptor, for a child or a thread */

/* A killed process never gets that far on Linux. */
static int note(const struct task *t, const char *call, long result)
{
    if (!task_is_killed(t) && result < 0)
        side_log("= %s -> %s", call, strerrorname_np((int)-result));
    else if (!task_is_killed(t))
        side_log("= %s -> %ld", call, result);
    return (int)result;
}

static void make_file(struct task *t, const char *path)
{
    const int fd = CALL(sys_open(t, path, CREATES | O_EXCL, 0644));
    CALL(sys_write(t, fd, "0123456789", 10));
    CALL(sys_close(t, fd));
}

static void run_child(struct task *t, side_program *program)
{
    CALL(sys_wait(t, side_fork(t, program)) > 0);
}

static int lock_range(struct task *t, int fd, int command, short type, off_t start, off_t bytes)
{
    struct flock lock = {.l_type = type, .l_start = start, .l_len = bytes};
    const int status = sys_fcntl_lock(t, fd, command, &lock);
    const bool asks = command == F_GETLK || command == F_OFD_GETLK;
    if (asks && status == 0)
        side_log("= its answer -> type %d, %jd bytes at %jd, sign of the holder %d", lock.l_type,
                 (intmax_t)lock.l_len, (intmax_t)lock.l_start, (lock.l_pid > 0) - (lock.l_pid < 0));
    return status;
}

/* ---- Files ---- */

static void opening(struct task *t)
{
    CALL(sys_open(t, "a", O_RDONLY, 0));
    CALL(sys_open(t, "a", CREATES | O_TRUNC, 0666));
    CALL(sys_open(t, "a", CREATES | O_TRUNC, 0666));
    CALL(sys_open(t, "a", CREATES | O_EXCL, 0666));
    CALL(sys_open(t, "a", O_WRONLY | O_TRUNC, 0));
    CALL(sys_open(t, "a", O_RDONLY | O_NONBLOCK | O_CLOEXEC, 0));
    CALL(sys_open(t, "a", O_RDWR | O_APPEND, 0));
    CALL(sys_open(t, "b", O_RDWR | O_CREAT | O_EXCL | O_TRUNC, 0600));
    CALL(sys_open(t, "a", O_RDONLY | O_DIRECTORY, 0));
    CALL(sys_open(t, "a/b", O_RDONLY, 0));
    CALL(sys_open(t, ".", O_WRONLY, 0));
    CALL(sys_open(t, "/opening/../opening/./a", O_RDONLY, 0));
}

static void content(struct task *t)
{
    const int out = CALL(sys_open(t, "a", CREATES, 0644));
    CALL(sys_write(t, out, "abc", 3));
    CALL(sys_write(t, out, "", 0));
    CALL(sys_pwrite(t, out, "de", 2, 8));
    CALL(sys_write(t, out, "f", 1));
    CALL(sys_write_dsync(t, out, "f", 1));
    CALL(sys_read(t, out, buffer, 1));
    CALL(sys_fsync(t, out));
    CALL(sys_fdatasync(t, out));
    const int end = CALL(sys_open(t, "a", O_WRONLY | O_APPEND | O_SYNC, 0));
    CALL(sys_write(t, end, "gh", 2));
    CALL(sys_pwrite(t, end, "i", 1, 0));
    const int in = CALL(sys_open(t, "a", O_RDONLY, 0));
    CALL(sys_read(t, in, buffer, 4));
    CALL(sys_read(t, in, buffer, 100));
    CALL(sys_read(t, in, buffer, 100));
    CALL(sys_pread(t, in, buffer, 2, 1));
    CALL(sys_lseek(t, in, -1, SEEK_END));
    CALL(sys_lseek(t, in, -1, SEEK_CUR));
    CALL(sys_lseek(t, in, 0, SEEK_SET));
    CALL(sys_write(t, in, "x", 1));
    CALL(sys_pwrite(t, out, buffer, sizeof(buffer), 0));
    CALL(sys_read(t, in, buffer, sizeof(buffer)));
}

static void ranges(struct task *t)
{
    make_file(t, "a");
    const int in = CALL(sys_open(t, "a", O_RDONLY, 0));
    const int out = CALL(sys_open(t, "b", CREATES, 0644));
    CALL(sys_copy_file_range(t, in, out, 4));
    CALL(sys_copy_file_range(t, in, out, 100));
    CALL(sys_copy_file_range(t, in, out, 100));
    CALL(sys_fallocate(t, out, 2, 20));
    CALL(sys_fallocate(t, in, 0, 20));
}

static void attributes(struct task *t)
{
    make_file(t, "a");
    const int fd = CALL(sys_open(t, "a", O_WRONLY, 0));
    CALL(sys_stat(t, "absent", &st));
    CALL(sys_statfs(t, "a"));
    CALL(sys_truncate(t, "a", 5));
    CALL(sys_stat(t, "a", &st) + st.st_size);
    CALL(sys_ftruncate(t, fd, 2));
    CALL(sys_fstat(t, fd, &st) + st.st_size);
    CALL(sys_chmod(t, "a", 0600));
    CALL(sys_fchmod(t, fd, 0640));
    CALL(sys_touch(t, "a"));
    CALL(sys_setxattr(t, "a", "user.a", "1", 1, XATTR_CREATE));
    CALL(sys_fsetxattr(t, fd, "trusted.b", "22", 2, 0));
    CALL(sys_getxattr(t, "a", "user.a", buffer, 64));
    CALL(sys_fgetxattr(t, fd, "trusted.b", buffer, 0));
    CALL(sys_removexattr(t, "a", "user.a"));
    CALL(sys_fgetxattr(t, fd, "user.a", buffer, 64));
    CALL(sys_chown(t, "a", USER, GROUP));
    CALL(sys_open(t, "a", O_RDONLY, 0));
}

/* ---- Names ---- */

static void directories(struct task *t)
{
    CALL(sys_mkdir(t, "d", 0755));
    CALL(sys_mkdir(t, "d", 0755));
    CALL(sys_mkdir(t, "d/e", 0700));
    make_file(t, "d/a");
    CALL(sys_rmdir(t, "d"));
    CALL(sys_rmdir(t, "d/a"));
    CALL(sys_unlink(t, "d/e"));
    CALL(sys_unlink(t, "d/a"));
    CALL(sys_unlink(t, "d/a"));
    CALL(sys_chdir(t, "d/e"));
    CALL(sys_getcwd(t));
    CALL(sys_rmdir(t, "../e"));
    CALL(sys_getcwd(t));
}

static void links(struct task *t)
{
    make_file(t, "a");
    CALL(sys_link(t, "a", "b"));
    CALL(sys_link(t, "a", "b"));
    CALL(sys_rename(t, "a", "b", 0));
    CALL(sys_symlink(t, "a", "read"));
    CALL(sys_lstat(t, "read", &st));
    CALL(sys_open(t, "read", O_RDONLY | O_NOFOLLOW, 0));
    CALL(sys_readlink(t, "read", buffer, 64));
    CALL(sys_symlink(t, "../links", "passed"));
    CALL(sys_stat(t, "passed/a", &st));
    CALL(sys_symlink(t, "new", "dangling"));
    CALL(sys_open(t, "dangling", CREATES, 0644));
}

static void renaming(struct task *t)
{
    make_file(t, "a");
    make_file(t, "b");
    CALL(sys_mkdir(t, "d", 0755));
    CALL(sys_mkdir(t, "e", 0755));
    CALL(sys_rename(t, "absent", "a", 0));
    CALL(sys_rename(t, "a", "b", RENAME_NOREPLACE));
    CALL(sys_rename(t, "a", "b", RENAME_EXCHANGE));
    CALL(sys_rename(t, "a", "c", RENAME_NOREPLACE));
    CALL(sys_rename(t, "c", "b", 0));
    CALL(sys_rename(t, "b", "d", 0));
    CALL(sys_rename(t, "b", "d/b", 0));
    CALL(sys_rename(t, "d", "e/d", 0));
    CALL(sys_rename(t, "e", "e/d/e", 0));
    CALL(sys_stat(t, "e/d/b", &st));
}

static void listing(struct task *t)
{
    struct listed_name names[8];
    make_file(t, "a");
    make_file(t, "b");
    const int fd = CALL(sys_open(t, ".", O_RDONLY | O_DIRECTORY, 0));
    CALL(sys_getdents(t, fd, names, 3));
    CALL(sys_getdents(t, fd, names, 8));
    CALL(sys_getdents(t, fd, names, 8));
    CALL(sys_lseek(t, fd, 0, SEEK_SET));
    CALL(sys_getdents(t, fd, names, 8));
    CALL(sys_fsync(t, fd));
    CALL(sys_close(t, fd));
}

/* The test has .raft and .status open. */
static void special_files(struct task *t)
{
    static const char text[] = "put special_files/a 1\ncommit\n";
    const int status = CALL(sys_open(t, "/.status", O_RDONLY, 0));
    CALL(sys_read(t, status, buffer, 4) >= 0); /* a simulated node has no text for it */
    CALL(sys_close(t, status));
    const int txn = CALL(sys_open(t, "/.raft/txn", CREATES | O_TRUNC, 0666));
    CALL(sys_write(t, txn, text, strlen(text)));
    CALL(sys_close(t, txn));
}

/* ---- Locks ---- */

static void file_locks(struct task *t)
{
    make_file(t, "a");
    const int first = CALL(sys_open(t, "a", O_RDONLY, 0));
    const int second = CALL(sys_open(t, "a", O_RDONLY, 0));
    CALL(sys_flock(t, first, LOCK_EX));
    CALL(sys_flock(t, second, LOCK_SH | LOCK_NB));
    sys_alarm(t, ALARM_US);
    CALL(sys_flock(t, second, LOCK_EX));
    CALL(sys_flock(t, first, LOCK_UN));
    CALL(sys_flock(t, second, LOCK_SH));
    CALL(sys_close(t, first));
}

static void test_range(struct task *t)
{
    CALL(lock_range(t, inherited, F_GETLK, F_WRLCK, 0, 0));
    CALL(lock_range(t, inherited, F_SETLK, F_WRLCK, 12, 1));
}

static void range_locks(struct task *t)
{
    make_file(t, "a");
    const int in = CALL(sys_open(t, "a", O_RDONLY, 0));
    inherited = CALL(sys_open(t, "a", O_WRONLY, 0));
    CALL(lock_range(t, in, F_SETLK, F_WRLCK, 0, 0));
    CALL(lock_range(t, inherited, F_SETLKW, F_WRLCK, 10, 5));
    CALL(lock_range(t, in, F_OFD_GETLK, F_RDLCK, 0, 0));
    CALL(lock_range(t, in, F_OFD_SETLK, F_RDLCK, 20, 0));
    CALL(lock_range(t, in, F_OFD_SETLKW, F_UNLCK, 0, 0));
    run_child(t, test_range);
    CALL(lock_range(t, inherited, F_SETLK, F_UNLCK, 0, 0));
}

static void wait_for_lock(struct task *t)
{
    CALL(sys_flock(t, inherited, LOCK_EX));
}

static void killing(struct task *t)
{
    make_file(t, "a");
    const int holder = CALL(sys_open(t, "a", O_RDONLY, 0));
    inherited = CALL(sys_open(t, "a", O_RDONLY, 0));
    CALL(sys_flock(t, holder, LOCK_EX));
    struct task *child = side_fork(t, wait_for_lock);
    side_await_lock_request(child);
    task_kill(child);
    CALL(sys_wait(t, child) > 0);
    CALL(sys_flock(t, inherited, LOCK_UN));
}

/* ---- Processes ---- */

static void descriptors(struct task *t)
{
    const int a = CALL(sys_open(t, "a", CREATES, 0644));
    const int b = CALL(sys_open(t, "b", CREATES, 0644));
    const int copy = CALL(sys_dup(t, a));
    CALL(sys_close(t, a));
    CALL(sys_dup2(t, b, copy));
    CALL(sys_send_descriptor(t, 0, b));
    CALL(sys_close(t, b));
    CALL(sys_close(t, copy));
    CALL(sys_close(t, copy));
    const int received = CALL(sys_receive_descriptor(t, 0));
    CALL(sys_write(t, received, "x", 1));
}

static void write_inherited(struct task *t)
{
    CALL(sys_write(t, inherited, "x", 1));
    CALL(sys_flock(t, inherited, LOCK_EX));
}

static void execute(struct task *t)
{
    CALL(sys_setsid(t));
    CALL(sys_sleep(t, 1));
    write_inherited(t);
    CALL(sys_open(t, "closed", CREATES | O_CLOEXEC, 0644));
    sys_exec(t);
}

static void processes(struct task *t)
{
    inherited = CALL(sys_open(t, "a", CREATES, 0644));
    CALL(sys_write(t, inherited, "x", 1));
    CALL(sys_join(t, side_clone_thread(t, write_inherited)));
    run_child(t, execute);
    CALL(sys_write(t, inherited, "x", 1));
    CALL(sys_close(t, inherited));
}

static void another_user(struct task *t)
{
    make_file(t, "roots");
    CALL(sys_chmod(t, ".", 01777));
    CALL(sys_setuid(t, USER, GROUP));
    CALL(sys_open(t, "roots", O_WRONLY, 0));
    CALL(sys_open(t, "roots", O_RDONLY, 0));
    CALL(sys_open(t, "../forbidden", CREATES, 0644));
    CALL(sys_chmod(t, "roots", 0666));
    CALL(sys_unlink(t, "roots"));
    const int fd = CALL(sys_open(t, "own", CREATES | O_TRUNC, 0644));
    CALL(sys_write(t, fd, "x", 1));
    CALL(sys_ftruncate(t, fd, 0));
    CALL(sys_open(t, "own", O_WRONLY | O_TRUNC, 0));
}

/* ---- All of them, each in a process and a directory of its own ---- */

#define CASE(program)     \
    {                     \
#program, program \
    }

static const struct drift_case {
    const char *name;
    side_program *program;
} cases[] = {CASE(opening),       CASE(content),    CASE(ranges),      CASE(attributes),
             CASE(directories),   CASE(links),      CASE(renaming),    CASE(listing),
             CASE(special_files), CASE(file_locks), CASE(range_locks), CASE(killing),
             CASE(descriptors),   CASE(processes),  CASE(another_user)};

static const struct drift_case *current;

static void run_current(struct task *t)
{
    CALL(sys_mkdir(t, current->name, 0755));
    CALL(sys_chdir(t, current->name));
    current->program(t);
    sys_exit_group(t);
}

void cases_run(struct task *t)
{
    for (current = cases; current < cases + sizeof(cases) / sizeof(cases[0]); current++) {
        side_log("case %s", current->name);
        run_child(t, run_current);
    }
}
