/* SPDX-License-Identifier: MIT */
#include "kernel/proc_text.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>

#include "base/memory.h"
#include "kernel/inodes.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

enum { TICK_US = 10 * MS, KILL_BIT = 1 << (SIGKILL - 1) };

/* Made when they are first asked for, and never freed. */
static struct list stand_ins = {{&stand_ins.head, &stand_ins.head}};

static struct task *stand_in(pid_t id, pid_t process, int node)
{
    list_for_each_entry (struct task, t, &stand_ins, link)
        if (t->id == id && t->node == node)
            return t;
    struct task *t = memory_zalloc(sizeof(*t));
    *t = (struct task){.id = id, .node = node, .process = memory_zalloc(sizeof(*t->process))};
    *t->process = (struct task_group){.id = process, .session = process, .threads = 1};
    list_push_back(&stand_ins, &t->link);
    return t;
}

struct task *proc_find_task(pid_t id)
{
    struct task *t = task_find(id);
    if (id >= KERNEL_FIRST_PID)
        return t && task_visible_id(t, id) ? t : NULL;
    if (id == INIT_PID)
        return stand_in(id, id, 0);
    const struct daemon *daemon = daemon_of_thread(id);
    return daemon ? stand_in(id, daemon->pid, daemon->node) : NULL;
}

bool proc_shows(const struct task *t)
{
    return t->phase != TASK_GONE && t->process->obstacles.visibility < TASK_UNLISTED;
}

bool proc_is_closed(const struct task *t, const char *name)
{
    return t->process->obstacles.visibility != TASK_VISIBLE &&
           (strncmp(name, "fd", strlen("fd")) == 0 || strcmp(name, "maps") == 0 ||
            strcmp(name, "syscall") == 0 || strcmp(name, "ns/user") == 0);
}

long proc_descriptors_end(const struct task *t)
{
    return t->phase < TASK_EXITS ? TASK_DESCRIPTORS + 2L * t->process->obstacles.padding : 0;
}

struct open_file *proc_file_of(const struct task *t, long number)
{
    const long fd = number - t->process->obstacles.padding;
    return number < proc_descriptors_end(t) ? task_file(t, (int)fd) : NULL;
}

bool proc_is_padding(const struct task *t, long number)
{
    const long fd = number - t->process->obstacles.padding;
    return number >= 0 && number < proc_descriptors_end(t) && (fd < 0 || fd >= TASK_DESCRIPTORS);
}

void proc_await_unblocked(const struct task *t)
{
    if (t->process->obstacles.blocks_until_us > clock_us)
        fiber_wait(NULL, t->process->obstacles.blocks_until_us);
}

void proc_await_exec(const struct task *t)
{
    while (t->phase == TASK_EXECUTES)
        fiber_wait(&t->phase, NEVER);
}

static pid_t parent_of(const struct task *t)
{
    const struct task_group *parent = t->process->parent;
    if (!parent)
        return t->id == INIT_PID ? 0 : INIT_PID;
    return parent->obstacles.visibility == TASK_FOREIGN ? 0 : parent->id;
}

static int thread_count(const struct task *t)
{
    int count = t->id < KERNEL_FIRST_PID;
    list_for_each_entry (struct task, other, &kernels[t->node].tasks, link)
        count += other->process == t->process && other->phase != TASK_GONE;
    return count;
}

static char state_of(const struct task *t)
{
    return t->phase == TASK_ZOMBIE ? 'Z' : 'S';
}

static int print_status(const struct task *t, char *text)
{
    const struct task_group *p = t->process;
    return sprintf(text,
                   "Name:\tsh\nUmask:\t%04o\nState:\t%c\nTgid:\t%d\nPid:\t%d\nPPid:\t%d\n"
                   "Uid:\t%u\t%u\t%u\t%u\nGid:\t%u\t%u\t%u\t%u\nGroups:\t\n%sThreads:\t%d\n"
                   "SigPnd:\t%016x\nShdPnd:\t%016x\nSigBlk:\t0000000000000000\n"
                   "CapEff:\t%s\nCapAmb:\t0000000000000000\n",
                   TASK_UMASK, state_of(t), p->id, t->id, parent_of(t), p->user, p->user, p->user,
                   p->user, p->group, p->group, p->group, p->group,
                   t->phase == TASK_LIVES ? "VmExe:\t120 kB\n" : "", thread_count(t),
                   t->must_exit ? KILL_BIT : 0, p->fatal_signal ? 1 << (p->fatal_signal - 1) : 0,
                   p->user ? "0000000000000000" : "000001ffffffffff");
}

static int print_stat(const struct task *t, char *text)
{
    const struct task_group *p = t->process;
    return sprintf(text, "%d (sh) %c %d %d %d 0 -1 0 0 0 0 0 0 0 0 0 20 0 %d 0 %" PRIu64 " 0\n",
                   t->id, state_of(t), parent_of(t), p->session, p->session, thread_count(t),
                   p->started_us / TICK_US);
}

/* The first number is the size of the address space, and the fourth that of the code. */
static int print_statm(const struct task *t, char *text)
{
    return sprintf(text, "%s\n",
                   t->phase == TASK_LIVES      ? "600 200 200 30 0 90 0"
                   : t->phase == TASK_EXECUTES ? "1 1 0 0 0 1 0"
                                               : "0 0 0 0 0 0 0");
}

/* Between its calls on the mount, a program sleeps in another one. */
static int print_syscall(const struct task *t, char *text)
{
    const long first = t->arguments[0] + (t->arguments[0] < 0 ? 0 : t->process->obstacles.padding);
    if (t->phase >= TASK_ZOMBIE)
        return sprintf(text, "-1 0x0 0x0\n");
    return sprintf(text, "%ld 0x%lx 0x%lx 0x%lx 0x0 0x0 0x0 0x7ffc00000000 0x400000\n",
                   t->is_in_call ? t->call : SYS_clock_nanosleep, first, t->arguments[1],
                   t->arguments[2]);
}

/* A mount's ID is its device's minor number. */
static int print_fdinfo(const struct task *t, long number, char *text)
{
    proc_await_unblocked(t);
    const struct open_file *file = proc_file_of(t, number);
    const long fd = number - t->process->obstacles.padding;
    if (proc_is_padding(t, number))
        return sprintf(text, "pos:\t0\nflags:\t02\nmnt_id:\t%d\nino:\t1\n", PADDING_MINOR);
    if (!file)
        return -ENOENT;
    return sprintf(text, "pos:\t%jd\nflags:\t0%o\nmnt_id:\t%u\nino:\t%" PRIu64 "\n",
                   (intmax_t)file->position,
                   file->flags | (t->process->closes_on_exec[fd] ? O_CLOEXEC : 0),
                   minor(file->inode->mount->device), file->inode->attr.ino);
}

static int print_mountinfo(const struct task *t, char *text)
{
    const unsigned id = minor(kernel_device(t->node));
    int bytes =
        sprintf(text, "%d 1 0:%d / /dev rw - devtmpfs udev rw\n", PADDING_MINOR, PADDING_MINOR);
    if (id)
        bytes += sprintf(text + bytes, "%u 1 0:%u / /mnt rw - fuse.raftfs raftfs rw\n", id, id);
    return bytes;
}

int proc_text(const struct task *t, const char *name, char text[PROC_TEXT_BYTES])
{
    static const char fdinfo[] = "fdinfo/";
    if (strcmp(name, "status") == 0)
        return print_status(t, text);
    if (strcmp(name, "statm") == 0)
        return print_statm(t, text);
    if (strncmp(name, fdinfo, strlen(fdinfo)) == 0)
        return print_fdinfo(t, strtol(name + strlen(fdinfo), NULL, 10), text);
    if (strcmp(name, "comm") == 0)
        return sprintf(text, "sh\n");
    if (strcmp(name, "uid_map") == 0 || strcmp(name, "gid_map") == 0)
        return sprintf(text, "0 0 4294967295\n");
    if (strcmp(name, "mountinfo") == 0)
        return print_mountinfo(t, text);
    proc_await_exec(t);
    if (strcmp(name, "stat") == 0)
        return print_stat(t, text);
    proc_await_unblocked(t);
    if (strcmp(name, "syscall") == 0)
        return print_syscall(t, text);
    if (strcmp(name, "maps") == 0)
        return 0;
    fail("simulator: /proc/PID/%s is not modelled", name);
}
