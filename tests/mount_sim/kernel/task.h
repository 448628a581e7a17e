/* SPDX-License-Identifier: MIT */
/*
 * task.h - simulated threads and processes: their birth, signals and exit.
 *
 * A *task* is a thread, as in Linux. The kernel only keeps its state: the caller runs each task on
 * a fiber of its own, and ends it with sys_exit(), also after a fatal signal:
 *
 *     while (has_more_calls && !task_is_killed(t))
 *         ... sys_open(t, ...) ...
 *     sys_exit(t);
 *
 * IDs are unique across nodes, and above any real one. Tasks are never freed.
 * Other folders may read these structures, but not change them.
 */
#ifndef RAFTFS_TESTS_MOUNT_SIM_KERNEL_TASK_H
#define RAFTFS_TESTS_MOUNT_SIM_KERNEL_TASK_H

#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"
#include "kernel/rw_lock.h"

enum { TASK_DESCRIPTORS = 32, TASK_UMASK = 022, TASK_CALL_ARGUMENTS = 3 };

/* What one open(2) has made. Descriptors share it after dup(2), fork(2) or passing. */
struct open_file {
    struct dentry *dentry;
    struct kernel_inode *inode;
    int references;
    int flags;           /* as fcntl(F_GETFL) shows them */
    uint32_t fuse_flags; /* FOPEN_ bits */
    uint64_t handle;     /* the daemon's */
    uint64_t number;     /* unique */
    uint64_t lock_owner; /* of flock(2) and F_OFD_SETLK */
    uint64_t opened_us;  /* when the daemon answered */
    off_t position;
    struct rw_lock position_lock;
    bool was_created; /* by CREATE, not OPEN */
    bool has_flocked;
};

/* How much a daemon can learn about a process. */
enum task_visibility {
    TASK_VISIBLE,
    TASK_CLOSED,   /* as without CAP_SYS_PTRACE: its descriptors, mappings and call give EACCES */
    TASK_UNLISTED, /* as with hidepid=2: /proc does not have it, but getsid(2) finds it */
    TASK_FOREIGN,  /* it is outside the daemon's PID namespace, so its requests have the ID 0 */
};

/* What makes a process hard to examine. A child inherits it. */
struct task_obstacles {
    enum task_visibility visibility;
    /* Until then, kcmp(2) and reading its fdinfo, maps or syscall wait, as for a lock. */
    uint64_t blocks_until_us;
    /* /proc shows so many descriptors of other files below its own, and as many above. */
    int padding;
};

/* What the threads of a process share. */
struct task_group {
    pid_t id, session;
    struct task_group *parent; /* NULL: init */
    uint64_t started_us;
    uint64_t lock_owner; /* of its table of descriptors */
    struct open_file *files[TASK_DESCRIPTORS];
    bool closes_on_exec[TASK_DESCRIPTORS];
    struct dentry *directory; /* NULL: the root of the node's current mount */
    uid_t user;
    gid_t group;
    struct task_obstacles obstacles;
    int threads;      /* that have not given up the descriptors */
    bool has_exited;  /* all its threads have */
    int fatal_signal; /* that has killed it, or 0 */
};

enum task_phase {
    TASK_LIVES,
    TASK_EXECUTES, /* it closes descriptors in execve(2) */
    TASK_EXITS,    /* it closes descriptors in exit(2) */
    TASK_ZOMBIE,
    TASK_GONE,
};

struct task {
    struct list_link link;
    pid_t id;
    int node; /* counted from 0 */
    struct task_group *process;
    enum task_phase phase;
    uint64_t gone_us;
    bool must_exit;    /* SIGKILL is pending */
    bool is_signalled; /* a signal with a handler is pending */
    uint64_t alarm_us; /* when one comes; 0: never */

    /* Its current or last system call. */
    bool is_in_call;
    long call, arguments[TASK_CALL_ARGUMENTS];
    uint64_t entered_us;
    uint64_t answered_us; /* of its last request */
};

/* ---- From any fiber ---- */

/* A child of init that leads a new session, in the mount's root. */
struct task *task_spawn(int node, uid_t user, gid_t group);

/* NULL if there is none. A zombie is found. */
struct task *task_find(pid_t id);

/*
 * SIGKILL or an unhandled SIGTERM, by chance, for its whole process. A request that the daemon has
 * read is still waited for.
 */
void task_kill(struct task *t);

/* A signal with a handler, without SA_RESTART. It has no effect between system calls. */
void task_interrupt(struct task *t);

void task_set_obstacles(struct task *t, struct task_obstacles obstacles);

/* As a daemon sees this thread or process ID of the task's: 0 if that is foreign. */
pid_t task_visible_id(const struct task *t, pid_t id);

bool task_is_killed(const struct task *t);

/* NULL if that descriptor is not open. */
struct open_file *task_file(const struct task *t, int fd);

/* ---- From the task's own fiber ---- */

/* These return the new task, for which the caller starts a fiber. */
struct task *sys_fork(struct task *t);
struct task *sys_clone_thread(struct task *t);

/*
 * Runs a program from another filesystem: kills the other threads, waits for their exit, and closes
 * the descriptors that have O_CLOEXEC. Only for a process's first thread.
 */
int sys_exec(struct task *t);

int sys_setsid(struct task *t);
int sys_setuid(struct task *t, uid_t user, gid_t group); /* for the whole process */

/* task_interrupt() after this time, once; 0 cancels it. */
void sys_alarm(struct task *t, uint64_t after_us);

/* 0, or -EINTR. */
int sys_sleep(struct task *t, uint64_t us);

/* Reaps that child, or any if it is NULL: its ID, -ECHILD or -EINTR. */
pid_t sys_wait(struct task *t, const struct task *child);

/* Waits until another thread of the process has exited: 0, or -EINTR if this one is killed. */
int sys_join(struct task *t, const struct task *thread);

/*
 * Ends the thread. The last one closes the descriptors, leaves its children to init, and is a
 * zombie until its parent waits or exits. init reaps at once.
 */
void sys_exit(struct task *t);

/* The same, but it first kills the other threads, as exit(3) does. */
void sys_exit_group(struct task *t);

#endif
