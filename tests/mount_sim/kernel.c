/* SPDX-License-Identifier: MIT */
/*
 * kernel.c - what Linux sends for each system call, and which locks it holds meanwhile.
 *
 * It models a mount without cached names, on a kernel with direct I/O for all files (6.6 and
 * later), and callers that are root. There is no page cache.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>

#include "explore.h"
#include "fuse/request/op_stats.h"

enum { MESSAGE_BYTES = 512, INODES = 64, DENTRIES = NAMES + 4 };

struct kinode {
    int node, refs;
    uint64_t nodeid, lookups, size, ctime_ns, version;
    int readers; /* of i_rwsem; -1: a writer */
};

struct request {
    struct list_link link;
    struct task *waiter; /* NULL: it is in the background */
    struct kinode *pinned;
    enum { QUEUED, SENT, ANSWERED } state;
    int status;
    void *out;
    union {
        struct fuse_in_header header;
        char bytes[MESSAGE_BYTES];
    } in;
};

static struct kernel {
    struct list queued, sent;
    uint64_t unique, version;
    struct kinode inodes[INODES], *cwd;
    struct dentry {
        char name[NAME_BYTES];
        struct kinode *inode;
    } dentries[DENTRIES];
} kernels[NODES];

static struct task processes[MOST_PROCESSES];
static int process_count;

dev_t kernel_device(int node)
{
    return makedev(0, 200 + node);
}

/* ---- /dev/fuse ---- */

static struct request *new_request(int node, pid_t pid, uint32_t opcode, uint64_t nodeid)
{
    struct request *r = calloc(1, sizeof(*r));
    r->in.header = (struct fuse_in_header){.len = sizeof(r->in.header),
                                           .opcode = opcode,
                                           .unique = kernels[node].unique += 2,
                                           .nodeid = nodeid,
                                           .pid = (uint32_t)pid};
    return r;
}

static struct request *add(struct request *r, const void *data, size_t bytes)
{
    memcpy(r->in.bytes + r->in.header.len, data, bytes);
    r->in.header.len += (uint32_t)bytes;
    return r;
}

#define ADD(r, type, ...) add(r, &(struct type){__VA_ARGS__}, sizeof(struct type))

static struct request *add_name(struct request *r, const char *name)
{
    return add(r, name, strlen(name) + 1);
}

static struct request *about(struct task *p, uint32_t opcode, const struct kinode *inode)
{
    return new_request(p->node, p->pid, opcode, inode->nodeid);
}

static void enqueue(int node, struct request *r)
{
    list_push_back(&kernels[node].queued, &r->link);
    loop_wake(&loops[node]);
}

/* Bytes of the answer, or a negative errno. A fatal signal is only passed on, once it was read. */
static int call(struct task *p, struct request *r, void *out)
{
    const bool is_forced = r->in.header.opcode == FUSE_FLUSH;
    bool has_interrupted = false;
    r->waiter = p;
    r->out = out;
    enqueue(p->node, r);
    cluster_tempt(p->node, 1);
    while (r->state != ANSWERED) {
        if (p->is_killed && p->phase == LIVES && r->state == QUEUED && !is_forced) {
            list_remove(&r->link);
            r->status = -EINTR;
            break;
        }
        const bool is_signalled = p->is_killed || (p->alarm_us && p->alarm_us <= clock_us);
        if (is_signalled && p->phase == LIVES && r->state == SENT && !has_interrupted) {
            struct request *signal = new_request(p->node, 0, FUSE_INTERRUPT, 0);
            signal->in.header.unique = r->in.header.unique | 1;
            enqueue(p->node, ADD(signal, fuse_interrupt_in, r->in.header.unique));
            has_interrupted = true;
        }
        fiber_wait(p, p->alarm_us > clock_us ? p->alarm_us : NEVER);
    }
    const int status = r->status;
    free(r);
    return status;
}

bool kernel_has_requests(int node)
{
    return !list_is_empty(&kernels[node].queued);
}

ssize_t kernel_read(int node, void *out)
{
    fiber_preempt();
    struct request *r = list_entry(list_pop_front(&kernels[node].queued), struct request, link);
    if (!r) {
        errno = EAGAIN;
        return -1;
    }
    const struct fuse_in_header in = r->in.header;
    const char *name = op_stats_operation_name(in.opcode);
    memcpy(out, &r->in, in.len);
    digest(out, in.len);
    outcome->counts[REQUESTS]++;
    trace("    n%d <- %ju %s %jx of p%d", node + 1, in.unique, name ? name : "other", in.nodeid,
          in.pid >= FIRST_PID ? (int)in.pid - FIRST_PID : -1);
    if (r->waiter && clock_us - r->waiter->answered_us > r->waiter->longest_idle_us)
        r->waiter->longest_idle_us = clock_us - r->waiter->answered_us;
    if (r->waiter)
        r->waiter->idle_us += clock_us - r->waiter->answered_us;
    r->state = SENT;
    if (r->waiter && (r->waiter->is_killed || r->waiter->alarm_us))
        fiber_wake(r->waiter);
    if (in.opcode == FUSE_FORGET || in.opcode == FUSE_INTERRUPT)
        free(r);
    else
        list_push_back(&kernels[node].sent, &r->link);
    return in.len;
}

static int notify(int node, int code, const void *body);

WRAP(ssize_t, writev, int fd, const struct iovec *parts, int count)
{
    const struct fuse_out_header *out = parts[0].iov_base;
    _Alignas(8) char message[MESSAGE_BYTES] = "";
    const int node = fiber_node();
    (void)fd;
    for (size_t i = 0, at = 0; i < (size_t)count && out->len <= sizeof(message); i++) {
        if (parts[i].iov_base)
            memcpy(message + at, parts[i].iov_base, parts[i].iov_len);
        at += parts[i].iov_len;
    }
    if (out->unique == 0)
        return (errno = -notify(node, out->error, message + sizeof(*out))) ? -1 : (ssize_t)out->len;
    list_for_each_entry (struct request, r, &kernels[node].sent, link) {
        if (r->in.header.unique != out->unique)
            continue;
        digest(message, out->len);
        trace("    n%d -> %ju %s", node + 1, out->unique,
              out->error ? strerrorname_np(-out->error) : "ok");
        list_remove(&r->link);
        r->state = ANSWERED;
        r->status = out->error ? out->error : (int)(out->len - sizeof(*out));
        if (r->status > 0 && r->out)
            memcpy(r->out, message + sizeof(*out), (size_t)r->status);
        if (r->pinned)
            kinode_put(r->pinned);
        if (r->waiter) {
            r->waiter->answered_us = clock_us;
            fiber_wake(r->waiter);
        } else {
            free(r);
        }
        return out->len;
    }
    if (!(out->unique & 1))
        fail("a request is answered twice");
    errno = ENOENT;
    return -1;
}

/* ---- Inodes and names ---- */

static void lock(struct kinode *inode, bool is_shared)
{
    while (is_shared ? inode->readers < 0 : inode->readers != 0)
        fiber_wait(inode, NEVER);
    inode->readers += is_shared ? 1 : -1;
}

static void unlock(struct kinode *inode)
{
    inode->readers += inode->readers > 0 ? -1 : 1;
    fiber_wake(inode);
}

static void forget(int node, uint64_t nodeid, uint64_t lookups)
{
    enqueue(node, ADD(new_request(node, 0, FUSE_FORGET, nodeid), fuse_forget_in, lookups));
}

void kinode_get(struct kinode *inode)
{
    inode->refs++;
}

void kinode_put(struct kinode *inode)
{
    if (inode && --inode->refs == 0)
        forget(inode->node, inode->nodeid, inode->lookups);
}

static struct kinode *find_inode(int node, uint64_t nodeid)
{
    for (struct kinode *i = kernels[node].inodes; i < kernels[node].inodes + INODES; i++)
        if (nodeid ? i->refs && i->nodeid == nodeid : !i->refs)
            return i;
    return NULL;
}

static void set_size(struct kinode *inode, uint64_t size)
{
    inode->size = size;
    inode->version = ++kernels[inode->node].version;
}

/* An answer is discarded if the inode has been touched since its question. */
static void take_attr(struct kinode *inode, const struct fuse_attr *attr, uint64_t asked_version)
{
    if (inode->version > asked_version)
        return;
    set_size(inode, attr->size);
    inode->ctime_ns = attr->ctime * 1000000000 + attr->ctimensec;
}

static struct kinode *take_entry(int node, const struct fuse_entry_out *entry, uint64_t asked)
{
    struct kinode *inode = find_inode(node, entry->nodeid);
    if (!inode && !(inode = find_inode(node, 0)))
        fail("explorer: too many inodes");
    if (!inode->refs)
        *inode = (struct kinode){.node = node, .nodeid = entry->nodeid};
    if (entry->entry_valid || entry->entry_valid_nsec)
        fail("explorer: cached names are not modelled");
    inode->refs++;
    inode->lookups++;
    take_attr(inode, &entry->attr, asked);
    return inode;
}

static struct dentry *dentry_of(int node, const char *name)
{
    struct dentry *d = kernels[node].dentries;
    while (d->name[0] && strcmp(d->name, name) != 0)
        d++;
    snprintf(d->name, sizeof(d->name), "%s", name);
    return d;
}

static void set_dentry(struct dentry *d, struct kinode *inode)
{
    struct kinode *old = d->inode;
    if (inode)
        kinode_get(inode);
    d->inode = inode;
    kinode_put(old);
}

static int notify(int node, int code, const void *body)
{
    struct kinode *inode = find_inode(node, *(const uint64_t *)body);
    const struct fuse_notify_store_out *store = body;
    if (code != FUSE_NOTIFY_INVAL_INODE && code != FUSE_NOTIFY_INVAL_ENTRY &&
        code != FUSE_NOTIFY_STORE)
        return -EINVAL;
    if (!inode)
        return -ENOENT;
    if (code == FUSE_NOTIFY_INVAL_ENTRY) {
        lock(inode, false);
        set_dentry(dentry_of(node, (const char *)body + sizeof(struct fuse_notify_inval_entry_out)),
                   NULL);
        unlock(inode);
    } else {
        const bool grows = code == FUSE_NOTIFY_STORE && store->offset >= inode->size;
        set_size(inode, grows ? store->offset + 1 : inode->size);
    }
    return 0;
}

/* The size in the answer. Every check of permissions asks too. */
static int getattr(struct task *p, struct kinode *inode, struct fuse_attr *attr)
{
    struct fuse_attr_out out;
    const uint64_t asked = kernels[p->node].version;
    const int status = call(p, ADD(about(p, FUSE_GETATTR, inode), fuse_getattr_in, 0), &out);
    if (status < 0)
        return status;
    take_attr(inode, &out.attr, asked);
    if (attr)
        *attr = out.attr;
    return (int)out.attr.size;
}

/* The daemon's own statx(2). With an asker it is one that sends a request. */
int kinode_statx(struct kinode *inode, pid_t asker, struct statx *out)
{
    struct fuse_attr attr = {.size = inode->size,
                             .ctime = inode->ctime_ns / 1000000000,
                             .ctimensec = inode->ctime_ns % 1000000000};
    const int status =
        asker ? getattr(&(struct task){.pid = asker, .node = inode->node}, inode, &attr) : 0;
    *out = (struct statx){.stx_ino = inode->nodeid,
                          .stx_mode = S_IFREG | 0644,
                          .stx_size = attr.size,
                          .stx_ctime = {.tv_sec = (int64_t)attr.ctime, .tv_nsec = attr.ctimensec},
                          .stx_dev_minor = minor(kernel_device(inode->node))};
    return status < 0 ? status : 0;
}

static int ask_name(struct task *p, const char *name, struct fuse_entry_out *entry)
{
    const int status = call(p, add_name(about(p, FUSE_LOOKUP, kernels[p->node].cwd), name), entry);
    return status < 0 ? status : entry->nodeid ? 0 : -ENOENT;
}

/* A reference to the inode of a name that the kernel has, if that is still right. */
static struct kinode *revalidate(struct task *p, const char *name)
{
    struct dentry *d = dentry_of(p->node, name);
    struct kinode *inode = d->inode;
    struct fuse_entry_out entry;
    if (!inode)
        return NULL;
    kinode_get(inode);
    const uint64_t asked = kernels[p->node].version;
    const int status = ask_name(p, name, &entry);
    const bool is_right = status == 0 && entry.nodeid == inode->nodeid;
    if (is_right)
        take_entry(p->node, &entry, asked);
    else if (status == 0)
        forget(p->node, entry.nodeid, 1);
    if (!is_right && status != -EINTR && d->inode == inode)
        set_dentry(d, NULL);
    kinode_put(inode);
    return is_right ? inode : NULL;
}

/* Under the directory's lock. */
static int look_up(struct task *p, const char *name, struct kinode **out)
{
    struct fuse_entry_out entry;
    if ((*out = revalidate(p, name)))
        return 0;
    const uint64_t asked = kernels[p->node].version;
    const int status = ask_name(p, name, &entry);
    if (status == 0)
        set_dentry(dentry_of(p->node, name), *out = take_entry(p->node, &entry, asked));
    return status;
}

static int may_use_directory(struct task *p)
{
    const int status = getattr(p, kernels[p->node].cwd, NULL);
    return status < 0 ? status : 0;
}

static int walk(struct task *p, const char *name, struct kinode **out)
{
    struct kinode *dir = kernels[p->node].cwd;
    int status = may_use_directory(p);
    *out = NULL;
    if (status < 0 || (*out = revalidate(p, name)))
        return status;
    lock(dir, true);
    status = look_up(p, name, out);
    unlock(dir);
    return status;
}

/* ---- Processes ---- */

struct task *task_new(int node, const struct task *parent)
{
    struct task *p = &processes[process_count % MOST_PROCESSES];
    *p = (struct task){.pid = FIRST_PID + process_count++,
                       .parent = parent ? parent->pid : 1,
                       .node = node,
                       .started_us = clock_us};
    p->session = parent ? parent->session : p->pid;
    return p;
}

struct task *task_of(pid_t pid)
{
    struct task *p = pid >= FIRST_PID ? &processes[(pid - FIRST_PID) % MOST_PROCESSES] : NULL;
    return p && p->pid == pid && p->phase != GONE ? p : NULL;
}

struct task *task_fork(const struct task *parent)
{
    struct task *p = task_new(parent->node, parent);
    p->has_locked = parent->has_locked;
    for (int fd = 0; fd < FDS; fd++)
        if ((p->fds[fd] = parent->fds[fd]))
            p->fds[fd]->refs++;
    return p;
}

void task_kill(struct task *p)
{
    p->is_killed = true;
    fiber_wake(p);
}

static void release(struct file *f)
{
    struct request *r = new_request(f->inode->node, 0, FUSE_RELEASE, f->inode->nodeid);
    kinode_get(r->pinned = f->inode);
    enqueue(f->inode->node, ADD(r, fuse_release_in, f->fh, f->flags,
                                f->has_flock ? FUSE_RELEASE_FLOCK_UNLOCK : 0, f->fh << 32));
}

static int close_file(struct task *p, struct file *f)
{
    if (plan.flush_locks) { /* as before Linux 6.16 */
        lock(f->inode, false);
        unlock(f->inode);
    }
    const int status = call(
        p, ADD(about(p, FUSE_FLUSH, f->inode), fuse_flush_in, .fh = f->fh, .lock_owner = p->pid),
        NULL);
    if (--f->refs > 0)
        return status;
    release(f);
    kinode_put(f->inode);
    free(f);
    return status;
}

void task_exit(struct task *p)
{
    struct file *fds[FDS];
    memcpy(fds, p->fds, sizeof(fds));
    memset(p->fds, 0, sizeof(fds));
    p->phase = EXITS;
    for (int fd = 0; fd < FDS; fd++)
        if (fds[fd])
            close_file(p, fds[fd]);
    p->phase = GONE;
}

/* ---- System calls ---- */

static void enter(struct task *p, long number, long first, long third)
{
    p->call = number;
    p->entered_us = clock_us;
    p->arguments[0] = first;
    p->arguments[2] = third;
}

static void remove_privileges(struct task *p, struct kinode *inode)
{
    struct request *r = ADD(about(p, FUSE_GETXATTR, inode), fuse_getxattr_in, 0);
    call(p, add_name(r, "security.capability"), NULL);
}

static int create(struct task *p, const char *name, int flags, struct file *f)
{
    struct kinode *dir = kernels[p->node].cwd;
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out;
    lock(dir, false);
    int status = (f->inode = revalidate(p, name)) ? 0 : may_use_directory(p);
    if (status == 0 && !f->inode)
        status = look_up(p, name, &f->inode);
    if (status == -ENOENT) {
        struct request *r =
            ADD(about(p, FUSE_CREATE, dir), fuse_create_in, flags, S_IFREG | 0666, 022, 0);
        f->was_created = true;
        if ((status = call(p, add_name(r, name), &out)) >= 0) {
            set_dentry(dentry_of(p->node, name), f->inode = take_entry(p->node, &out.entry, NEVER));
            f->fh = out.open.fh;
            f->opened_us = p->answered_us;
        }
    }
    unlock(dir);
    return status < 0 ? status : !f->was_created && (flags & O_EXCL) ? -EEXIST : 0;
}

static int open_once(struct task *p, const char *name, int flags, struct file *f)
{
    struct fuse_open_out out;
    int status = flags & O_CREAT ? may_use_directory(p) : walk(p, name, &f->inode);
    if (status == 0 && (flags & O_CREAT) && ((flags & O_EXCL) || !(f->inode = revalidate(p, name))))
        status = create(p, name, flags, f);
    if (status < 0)
        return status;
    if ((status = getattr(p, f->inode, NULL)) < 0 && f->was_created)
        release(f);
    if (status < 0 || f->was_created)
        return status;
    struct request *r = about(p, FUSE_OPEN, f->inode);
    if ((status = call(p, ADD(r, fuse_open_in, flags & ~(O_CREAT | O_EXCL), 0), &out)) < 0)
        return status;
    f->fh = out.fh;
    f->opened_us = p->answered_us;
    if (flags & O_TRUNC) {
        set_size(f->inode, 0);
        remove_privileges(p, f->inode);
        lock(f->inode, false);
        set_size(f->inode, 0);
        unlock(f->inode);
    }
    return 0;
}

int sys_open(struct task *p, const char *name, int flags)
{
    struct file *f = malloc(sizeof(*f));
    int fd = 3, status = -ESTALE;
    enter(p, SYS_openat, AT_FDCWD, flags);
    for (int tries = 0; tries < 2 && status == -ESTALE; tries++) {
        *f = (struct file){.flags = flags & ~(O_CREAT | O_EXCL | O_TRUNC), .refs = 1};
        if ((status = open_once(p, name, flags, f)) < 0)
            kinode_put(f->inode);
    }
    if (status < 0) {
        free(f);
        return status;
    }
    while (p->fds[fd])
        fd++;
    p->fds[fd] = f;
    return fd;
}

int sys_close(struct task *p, int fd)
{
    struct file *f = p->fds[fd];
    enter(p, SYS_close, fd, 0);
    p->fds[fd] = NULL;
    return close_file(p, f);
}

void sys_dup2(struct task *p, int from, int to)
{
    (p->fds[to] = p->fds[from])->refs++;
}

int sys_read(struct task *p, int fd, void *out, size_t bytes)
{
    struct file *f = p->fds[fd];
    enter(p, SYS_read, fd, 0);
    struct request *r = ADD(about(p, FUSE_READ, f->inode), fuse_read_in, f->fh, f->position, bytes,
                            FUSE_READ_LOCKOWNER, p->pid, f->flags, 0);
    const int got = call(p, r, out);
    f->position += got > 0 ? (uint64_t)got : 0;
    return got;
}

int sys_write(struct task *p, int fd, const void *data, size_t bytes)
{
    struct file *f = p->fds[fd];
    struct kinode *inode = f->inode;
    struct fuse_write_out out;
    enter(p, SYS_write, fd, 0);
    lock(inode, false);
    const uint64_t offset = f->flags & O_APPEND ? inode->size : f->position;
    struct request *r = ADD(about(p, FUSE_WRITE, inode), fuse_write_in, f->fh, offset, bytes,
                            FUSE_WRITE_LOCKOWNER, p->pid, f->flags, 0);
    const int status = call(p, add(r, data, bytes), &out);
    if (status >= 0)
        f->position = offset + out.size;
    set_size(inode, status >= 0 && f->position > inode->size ? f->position : inode->size);
    unlock(inode);
    return status < 0 ? status : (int)out.size;
}

int sys_ftruncate(struct task *p, int fd)
{
    struct file *f = p->fds[fd];
    struct fuse_attr_out out;
    enter(p, SYS_ftruncate, fd, 0);
    remove_privileges(p, f->inode);
    lock(f->inode, false);
    struct request *r =
        ADD(about(p, FUSE_SETATTR, f->inode), fuse_setattr_in,
            .valid = FATTR_SIZE | FATTR_FH | FATTR_LOCKOWNER, .fh = f->fh, .lock_owner = p->pid);
    const int status = call(p, r, &out);
    if (status >= 0)
        take_attr(f->inode, &out.attr, NEVER);
    unlock(f->inode);
    return status < 0 ? status : 0;
}

int sys_fsync(struct task *p, int fd)
{
    struct file *f = p->fds[fd];
    enter(p, SYS_fsync, fd, 0);
    lock(f->inode, false);
    const int status =
        call(p, ADD(about(p, FUSE_FSYNC, f->inode), fuse_fsync_in, .fh = f->fh), NULL);
    unlock(f->inode);
    return status;
}

int sys_flock(struct task *p, int fd, int how)
{
    struct file *f = p->fds[fd];
    const uint32_t type = how & LOCK_EX ? F_WRLCK : how & LOCK_SH ? F_RDLCK : F_UNLCK;
    enter(p, plan.uses_fcntl ? SYS_fcntl : SYS_flock, fd, 0);
    f->has_flock = !plan.uses_fcntl;
    p->has_locked = true;
    struct request *r = about(p, how & LOCK_NB ? FUSE_SETLK : FUSE_SETLKW, f->inode);
    ADD(r, fuse_lk_in, f->fh, f->has_flock ? f->fh << 32 : (uint64_t)p->pid,
        {0, INT64_MAX, type, type == F_UNLCK ? 0 : p->pid}, f->has_flock ? FUSE_LK_FLOCK : 0, 0);
    return call(p, r, NULL);
}

int sys_fstat(struct task *p, int fd)
{
    enter(p, SYS_fstat, fd, 0);
    return getattr(p, p->fds[fd]->inode, NULL);
}

int sys_fgetxattr(struct task *p, int fd)
{
    struct kinode *inode = p->fds[fd]->inode;
    enter(p, SYS_fgetxattr, fd, 0);
    const int status = getattr(p, inode, NULL);
    if (status < 0)
        return status;
    return call(
        p, add_name(ADD(about(p, FUSE_GETXATTR, inode), fuse_getxattr_in, .size = 64), "user.x"),
        NULL);
}

int sys_stat(struct task *p, const char *name)
{
    int status = -ESTALE;
    enter(p, SYS_statx, AT_FDCWD, 0);
    for (int tries = 0; tries < 2 && status == -ESTALE; tries++) {
        struct kinode *inode;
        if ((status = walk(p, name, &inode)) == 0)
            status = getattr(p, inode, NULL);
        kinode_put(inode);
    }
    return status;
}

/* Without `to`, an unlink. */
static int move_once(struct task *p, const char *from, const char *to)
{
    struct kinode *dir = kernels[p->node].cwd, *source = NULL, *target = NULL;
    int status = may_use_directory(p);
    if (status < 0 || (to && (status = may_use_directory(p)) < 0))
        return status;
    lock(dir, false);
    status = look_up(p, from, &source);
    if (status == 0 && to && (status = look_up(p, to, &target)) == -ENOENT)
        status = 0;
    for (int i = 0; i < (to ? 2 : 1) && status == 0; i++)
        status = may_use_directory(p);
    if (status == 0 && source != target) {
        struct request *r = about(p, to ? FUSE_RENAME : FUSE_UNLINK, dir);
        lock(source, false);
        if (target)
            lock(target, false);
        status = call(p,
                      to ? add_name(add_name(ADD(r, fuse_rename_in, dir->nodeid), from), to)
                         : add_name(r, from),
                      NULL);
        if (status == 0 && to)
            set_dentry(dentry_of(p->node, to), source);
        if (status == 0)
            set_dentry(dentry_of(p->node, from), NULL);
        if (target)
            unlock(target);
        unlock(source);
    }
    unlock(dir);
    kinode_put(source);
    kinode_put(target);
    return status;
}

int sys_rename(struct task *p, const char *from, const char *to)
{
    enter(p, to ? SYS_renameat2 : SYS_unlinkat, AT_FDCWD, 0);
    const int status = move_once(p, from, to);
    return status == -ESTALE ? move_once(p, from, to) : status;
}

int sys_unlink(struct task *p, const char *name)
{
    return sys_rename(p, name, NULL);
}

/* ---- Setting up ---- */

void kernel_begin(int node)
{
    struct kernel *k = &kernels[node];
    list_init(&k->queued);
    list_init(&k->sent);
    k->inodes[0] = (struct kinode){.node = node, .refs = 1, .nodeid = FUSE_ROOT_ID};
    enqueue(node, ADD(new_request(node, 0, FUSE_INIT, 0), fuse_init_in, .major = 7, .minor = 38,
                      .flags = FUSE_ATOMIC_O_TRUNC | FUSE_POSIX_LOCKS | FUSE_FLOCK_LOCKS |
                               FUSE_DONT_MASK | FUSE_POSIX_ACL | FUSE_MAX_PAGES | FUSE_INIT_EXT,
                      .flags2 = 1 << 4)); /* DIRECT_IO_ALLOW_MMAP */
}

uint64_t sys_mkdir(struct task *p, const char *name)
{
    struct fuse_entry_out entry;
    struct request *r = about(p, FUSE_MKDIR, kernels[p->node].inodes);
    if (call(p, add_name(ADD(r, fuse_mkdir_in, 0755, 0), name), &entry) < 0)
        fail("explorer: no directory");
    forget(p->node, entry.nodeid, 1);
    return entry.attr.ino;
}

void sys_chdir(struct task *p, const char *name)
{
    struct kernel *k = &kernels[p->node];
    struct kinode *dir;
    k->cwd = k->inodes;
    for (int i = 0; i < DENTRIES; i++)
        set_dentry(&k->dentries[i], NULL);
    if (look_up(p, name, &dir) < 0)
        fail("explorer: no directory");
    k->cwd = dir;
}
