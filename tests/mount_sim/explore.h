/* SPDX-License-Identifier: MIT */
/*
 * explore.h - a deterministic explorer of the mount: one seed chooses one whole schedule.
 *
 *     programs.c   shell-like programs, which record what each call returned
 *     kernel.c     system calls as FUSE requests, with the kernel's names, sizes and locks
 *     (src/)       libfuse, the mount, the store, the applier, changes, barriers, leases
 *     cluster.c    one ordered log behind raft/driver/driver.h, its links and their faults
 *     oracle.c     searches for an order of the recorded calls that the contract allows
 *     fibers.c     threads, clocks and libuv      proc.c   /proc
 *
 * All of it runs on one thread. The linker's --wrap replaces what src/ asks of the system.
 */
#ifndef RAFTFS_TESTS_EXPLORE_H
#define RAFTFS_TESTS_EXPLORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include <uv.h>

#include "base/list.h"

#define NEVER        UINT64_MAX
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

/* Declares the original and its replacement, and begins to define the latter. */
#define WRAP(type, name, ...)        \
    type __real_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__); \
    type __wrap_##name(__VA_ARGS__)

enum { MS = 1000, SECOND = 1000 * MS, NODES = 3 };
enum { DAEMON_PID = 5000000, FIRST_PID = 6000000 }; /* above any real one */

/* ---- main.c ---- */

/* What a seed has chosen for its whole schedule. Chances are "one in so many", and 0 is never. */
struct plan {
    unsigned hiccups, preemptions, lease_reads, fault_chance, faults;
    unsigned rare[8];
    uint32_t link_us;
    bool is_buffered, flush_locks, jumps, only_locks, uses_fcntl;
};
extern struct plan plan;

/* Shared with the parent process. */
struct outcome {
    char fault[200];
    uint64_t digest; /* of all requests, replies and entries, with their times */
    uint64_t counts[16];
};
extern struct outcome *outcome;
enum {
    SCHEDULES,
    REQUESTS,
    ENTRIES,
    PROGRAMS,
    FAILED,
    BATCHES,
    LOSSES,
    JUMPS,
    FENCED,
    KILLS,
    UNDECIDED
};

extern bool is_verbose;
#define trace(...) (is_verbose ? trace_line(__VA_ARGS__) : (void)0)
void trace_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
void fail(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));
void digest(const void *data, size_t bytes);

uint64_t roll(uint64_t below);
static inline bool chance(unsigned one_in)
{
    return one_in && roll(one_in) == 0;
}

/* ---- fibers.c ---- */

extern uint64_t clock_us;

/* A node's event loop. */
struct loop {
    uv_loop_t uv;
    int node;
    uint64_t paused_until_us; /* also its other threads */
    uv_async_t *async;
    uv_poll_t *alarm, *fuse;
    uint64_t alarm_us;
    bool is_woken, has_mail, polls_fuse;
    struct list finished; /* work, and closed handles */
};
extern struct loop loops[NODES];

void fibers_init(void);
void fiber_start(struct loop *loop, void *(*run)(void *arg), void *arg);
void fiber_join_loop(struct loop *loop); /* new threads inherit it */
int fiber_node(void);
bool fiber_wait(const void *what, uint64_t until_us); /* false: that time has come */
void fiber_wake(const void *what);
void fiber_sleep(uint64_t us);
void fiber_preempt(void);
void loop_wake(struct loop *loop);
void loop_poll(struct loop *loop, void (*receive)(int node));
void loop_sleep(struct loop *loop, uint64_t until_us);

/* ---- cluster.c ---- */

void cluster_start(const char *dir);
void cluster_make_volume(uint64_t ino);
void cluster_configure(void);
void cluster_tempt(int node, unsigned weight); /* a moment at which a fault may begin */
void cluster_sleep_through(int node);          /* for a while, or just until its fault ends */
void cluster_await_rest(void);
void cluster_save(void);
bool cluster_has_lost(int node);
bool cluster_was_troubled(int node, uint64_t since_us);
uint64_t cluster_lone_changes(int node, uint64_t ino); /* truncations and creations without data */
extern bool had_faults, had_full_disks, had_lapse;

/* ---- kernel.c ---- */

enum { FDS = 8, MOST_PROCESSES = 512, NAME_BYTES = 8 };

struct kinode;
struct file {
    struct kinode *inode;
    uint64_t fh, position, opened_us;
    int flags, refs;
    bool has_flock, was_created; /* by CREATE, not OPEN */
};

struct task {
    pid_t pid, parent, session;
    int node;
    uint64_t started_us;
    enum { LIVES, EXITS, GONE } phase;
    bool is_killed;
    long call, arguments[3]; /* for /proc/PID/syscall */
    struct file *fds[FDS];
    unsigned grant; /* of its lock, counted from 1 */
    bool has_locked;
    uint64_t alarm_us; /* a signal then interrupts its wait for a lock; 0: none does */
    uint64_t entered_us;
    uint64_t answered_us, idle_us, longest_idle_us; /* without a request, as the daemon sees it */
};

void kernel_begin(int node);
bool kernel_has_requests(int node);
ssize_t kernel_read(int node, void *out);
struct task *task_new(int node, const struct task *parent);
struct task *task_of(pid_t pid);
struct task *task_fork(const struct task *parent);
void task_kill(struct task *p);
void task_exit(struct task *p);
void kinode_get(struct kinode *inode);
void kinode_put(struct kinode *inode);
struct statx;
int kinode_statx(struct kinode *inode, pid_t asker, struct statx *out);
dev_t kernel_device(int node);

/* All names are in one directory. These return a negative errno, as the kernel does. */
uint64_t sys_mkdir(struct task *p, const char *name);
void sys_chdir(struct task *p, const char *name); /* for the whole node */
int sys_open(struct task *p, const char *name, int flags);
int sys_close(struct task *p, int fd);
void sys_dup2(struct task *p, int from, int to);
int sys_read(struct task *p, int fd, void *out, size_t bytes);
int sys_write(struct task *p, int fd, const void *data, size_t bytes);
int sys_ftruncate(struct task *p, int fd);
int sys_fsync(struct task *p, int fd);
int sys_flock(struct task *p, int fd, int how);
int sys_fstat(struct task *p, int fd);
int sys_fgetxattr(struct task *p, int fd);
int sys_stat(struct task *p, const char *name); /* the size */
int sys_rename(struct task *p, const char *from, const char *to);
int sys_unlink(struct task *p, const char *name);

/* ---- programs.c and oracle.c ---- */

/* Content is made of cells of four bytes, each of which names its writer. 0 is a hole. */
enum { CELL_BYTES = 4, CELLS = 27, NAMES = 12, MOST_OPS = 128, MOST_USES = 64 };
struct value {
    uint8_t count, cells[CELLS];
};

/* One open file description, or a call by name. */
struct use {
    int node, name, flags;
    pid_t pid;
    unsigned grant;
    bool is_rewrite;
    bool is_prompt; /* it has kept the time limits of a rewrite, and no call has failed */
    bool is_quick;  /* its first write has come before the deadline of its deferred change */
    bool changes;
    bool was_committed_late; /* by its close, after all its writes had failed */
    uint64_t began, opened, first_write, synced, closed; /* moments */
    struct op *bind, *truncation, *last_write;
};

enum { BIND = 1, TRUNCATE = 2, WRITE = 4, READ = 8, SIZE = 16, RENAME = 32, UNLINK = 64 };

/* Something that takes effect at one moment between `begin` and `end`. */
struct op {
    unsigned does; /* 0: it is void */
    struct use *use;
    uint64_t begin, end, called, returned;
    int status;
    bool is_optional, is_deferred;
    int offset; /* in cells, or -1 to append; RENAME's target; SIZE's answer */
    struct value value;
    struct value so_far; /* all that its rewrite has written */
};

struct record {
    struct value initial[NAMES];
    struct use uses[MOST_USES];
    struct op ops[MOST_OPS];
    int use_count, op_count;
    bool moves_names;
};
extern struct record record;

void programs_prepare(void);
void programs_run(void);
const char *name_text(int name);
const char *value_text(const struct value *value);
bool programs_clean_up(void); /* false: no schedule can follow */
void oracle_judge(void);

#endif
