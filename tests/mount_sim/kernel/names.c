/* SPDX-License-Identifier: MIT */
/*
 * names.c - the calls that make, remove and move names, and chdir(2) and readlink(2).
 *
 * A change holds the lock of each directory that it changes, from before its last LOOKUP until it
 * is answered. It also locks the files whose links it changes. After ESTALE it starts again, once.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/number.h"
#include "kernel/path_walk.h"
#include "kernel/signals.h"

struct change {
    struct task *task;
    uint32_t opcode;
    const char *path;
    const char *source; /* a link's or a rename's path, or a symbolic link's target */
    mode_t mode;
    unsigned flags;
};

static int run(const struct change *c, long call, int (*attempt)(const struct change *, int))
{
    signals_enter(c->task, call, AT_FDCWD, 0, 0);
    const int status = attempt(c, 0);
    return signals_leave(c->task, status == -ESTALE ? attempt(c, WALK_AGAIN) : status);
}

static int may_create(struct task *t, struct kernel_inode *directory)
{
    return directory->is_removed ? -ENOENT : kernel_inode_permit(t, directory, W_OK | X_OK);
}

static int may_remove(struct task *t, struct kernel_inode *directory,
                      const struct kernel_inode *victim, bool as_directory)
{
    const int status = kernel_inode_permit(t, directory, W_OK | X_OK);
    if (status < 0)
        return status;
    if ((directory->attr.mode & S_ISVTX) && !kernel_inode_is_owned(t, directory) &&
        !kernel_inode_is_owned(t, victim))
        return -EPERM;
    if (as_directory != kernel_inode_is_directory(victim))
        return as_directory ? -ENOTDIR : -EISDIR;
    return directory->is_removed ? -ENOENT : 0;
}

/* ---- Making ---- */

static struct kernel_request *request_to_make(const struct change *c, const struct path_walk *walk,
                                              const struct kernel_inode *linked)
{
    const struct fuse_mkdir_in mkdir_in = {.mode = c->mode, .umask = TASK_UMASK};
    struct kernel_request *r = kernel_inode_request(walk->directory->inode, c->opcode, NULL, 0);
    if (c->opcode == FUSE_MKDIR)
        kernel_request_add(r, &mkdir_in, sizeof(mkdir_in));
    if (linked)
        kernel_request_add(r, &(struct fuse_link_in){linked->nodeid}, sizeof(struct fuse_link_in));
    kernel_request_add_name(r, walk->name);
    if (c->opcode == FUSE_SYMLINK)
        kernel_request_add_name(r, c->source);
    return r;
}

static int send_making(const struct change *c, const struct path_walk *walk,
                       const struct kernel_inode *linked)
{
    struct fuse_entry_out entry;
    struct dentry *made;
    int status =
        kernel_request_call(c->task, request_to_make(c, walk, linked), &entry, sizeof(entry));
    if (status < 0)
        return status;
    walk->directory->inode->stale |= STATX_BASIC_STATS;
    status = dentry_add(walk->directory, walk->name, &entry, KERNEL_INODE_ANY_VERSION, &made);
    dentry_put(made);
    return status;
}

/* As with fs.protected_hardlinks. */
static int add_link(const struct change *c, const struct path_walk *walk,
                    struct kernel_inode *linked)
{
    if (linked->mount != walk->directory->mount)
        return -EXDEV;
    const bool is_safe =
        S_ISREG(linked->attr.mode) && kernel_inode_permit(c->task, linked, R_OK | W_OK) == 0;
    if (!is_safe && !kernel_inode_is_owned(c->task, linked))
        return -EPERM;
    int status = may_create(c->task, walk->directory->inode);
    if (status < 0 || kernel_inode_is_directory(linked))
        return status < 0 ? status : -EPERM;
    rw_lock_write(&linked->lock);
    status = linked->attr.nlink == 0 ? -ENOENT : send_making(c, walk, linked);
    rw_lock_release(&linked->lock);
    return status;
}

static int make_locked(const struct change *c, const struct path_walk *walk,
                       struct kernel_inode *linked)
{
    struct dentry *existing;
    int status = dentry_look_up(c->task, walk->directory, walk->name, true, &existing);
    dentry_put(existing);
    if (status != -ENOENT)
        return status < 0 ? status : -EEXIST;
    if (linked)
        return add_link(c, walk, linked);
    status = may_create(c->task, walk->directory->inode);
    return status < 0 ? status : send_making(c, walk, NULL);
}

static int make_once(const struct change *c, int flags)
{
    struct path_walk walk = {0};
    struct dentry *linked = NULL;
    int status = c->opcode == FUSE_LINK ? path_walk_resolve(c->task, c->source, flags, &linked) : 0;
    if (status == 0)
        status = path_walk_to_parent(c->task, &walk, c->path, flags);
    if (status == 0 && !path_walk_has_plain_name(&walk))
        status = -EEXIST;
    if (status == 0) {
        rw_lock_write(&walk.directory->inode->lock);
        status = make_locked(c, &walk, linked ? linked->inode : NULL);
        rw_lock_release(&walk.directory->inode->lock);
    }
    path_walk_end(&walk);
    dentry_put(linked);
    return status;
}

int sys_mkdir(struct task *t, const char *path, mode_t mode)
{
    return run(&(struct change){t, FUSE_MKDIR, path, .mode = mode}, SYS_mkdirat, make_once);
}

int sys_symlink(struct task *t, const char *target, const char *path)
{
    return run(&(struct change){t, FUSE_SYMLINK, path, .source = target}, SYS_symlinkat, make_once);
}

int sys_link(struct task *t, const char *from, const char *to)
{
    return run(&(struct change){t, FUSE_LINK, to, .source = from}, SYS_linkat, make_once);
}

/* ---- Removing ---- */

static void note_unlinked(struct dentry *dentry)
{
    struct kernel_inode *inode = dentry->inode;
    inode->is_removed = kernel_inode_is_directory(inode);
    inode->attr.nlink = inode->is_removed || inode->attr.nlink == 0 ? 0 : inode->attr.nlink - 1;
    kernel_inode_note_change(inode, STATX_CTIME);
    dentry_invalidate(dentry);
}

/* The kernel then cannot trust the names of the call. */
static bool leaves_doubt(int status)
{
    return status == -EINTR || status == -ENOENT;
}

static int remove_found(const struct change *c, const struct path_walk *walk, struct dentry *victim)
{
    struct kernel_inode *directory = walk->directory->inode;
    int status = may_remove(c->task, directory, victim->inode, c->opcode == FUSE_RMDIR);
    if (status < 0)
        return status;
    rw_lock_write(&victim->inode->lock);
    struct kernel_request *r =
        kernel_inode_request(directory, c->opcode, walk->name, strlen(walk->name) + 1);
    status = kernel_request_call(c->task, r, NULL, 0);
    if (status == 0) {
        directory->stale |= STATX_BASIC_STATS;
        note_unlinked(victim);
    } else if (leaves_doubt(status)) {
        dentry_invalidate(victim);
    }
    rw_lock_release(&victim->inode->lock);
    return status;
}

static int remove_once(const struct change *c, int flags)
{
    struct path_walk walk;
    struct dentry *victim = NULL;
    int status = path_walk_to_parent(c->task, &walk, c->path, flags);
    if (status == 0 && !path_walk_has_plain_name(&walk))
        status = c->opcode == FUSE_UNLINK ? -EISDIR : walk.name[1] ? -ENOTEMPTY : -EINVAL;
    if (status == 0) {
        rw_lock_write(&walk.directory->inode->lock);
        status = dentry_look_up(c->task, walk.directory, walk.name, walk.must_ask, &victim);
        if (status == 0)
            status = remove_found(c, &walk, victim);
        rw_lock_release(&walk.directory->inode->lock);
    }
    dentry_put(victim);
    path_walk_end(&walk);
    return status;
}

int sys_unlink(struct task *t, const char *path)
{
    return run(&(struct change){t, FUSE_UNLINK, .path = path}, SYS_unlinkat, remove_once);
}

int sys_rmdir(struct task *t, const char *path)
{
    return run(&(struct change){t, FUSE_RMDIR, .path = path}, SYS_unlinkat, remove_once);
}

/* ---- Renaming ---- */

struct renaming {
    struct task *task;
    unsigned flags;
    struct path_walk from, to;
    struct dentry *source, *target; /* the target may be NULL */
};

/* An ancestor first. Between directories, the mount's lock keeps the order from changing. */
static void lock_directories(struct dentry *a, struct dentry *b)
{
    if (a != b) {
        rw_lock_write(&a->mount->rename_lock);
        const bool is_b_first = dentry_is_ancestor(b, a);
        rw_lock_write(is_b_first ? &b->inode->lock : &a->inode->lock);
        b = is_b_first ? a : b;
    }
    rw_lock_write(&b->inode->lock);
}

static void unlock_directories(struct dentry *a, struct dentry *b)
{
    rw_lock_release(&a->inode->lock);
    if (a != b) {
        rw_lock_release(&b->inode->lock);
        rw_lock_release(&a->mount->rename_lock);
    }
}

static int find_both(struct renaming *m)
{
    const bool exchanges = m->flags & RENAME_EXCHANGE;
    int status =
        dentry_look_up(m->task, m->from.directory, m->from.name, m->from.must_ask, &m->source);
    if (status < 0)
        return status;
    status = dentry_look_up(m->task, m->to.directory, m->to.name, m->to.must_ask || !exchanges,
                            &m->target);
    if (status < 0 && (status != -ENOENT || exchanges))
        return status;
    if (m->target && (m->flags & RENAME_NOREPLACE))
        return -EEXIST;
    if (dentry_is_ancestor(m->source, m->to.directory))
        return -EINVAL;
    if (m->target && dentry_is_ancestor(m->target, m->from.directory))
        return exchanges ? -EINVAL : -ENOTEMPTY;
    return 0;
}

/* A directory that gets another parent must be writable, for its "..". */
static int may_rename(const struct renaming *m)
{
    struct task *t = m->task;
    struct kernel_inode *from = m->from.directory->inode, *to = m->to.directory->inode;
    struct kernel_inode *source = m->source->inode, *target = m->target ? m->target->inode : NULL;
    const bool exchanges = target && (m->flags & RENAME_EXCHANGE);
    int status = may_remove(t, from, source, kernel_inode_is_directory(source));
    if (status == 0 && !target)
        status = may_create(t, to);
    else if (status == 0)
        status = may_remove(t, to, target, kernel_inode_is_directory(exchanges ? target : source));
    if (status == 0 && from != to && kernel_inode_is_directory(source))
        status = kernel_inode_permit(t, source, W_OK);
    if (status == 0 && from != to && exchanges && kernel_inode_is_directory(target))
        status = kernel_inode_permit(t, target, W_OK);
    return status;
}

static void note_renamed(const struct renaming *m)
{
    m->from.directory->inode->stale |= STATX_BASIC_STATS;
    m->to.directory->inode->stale |= STATX_BASIC_STATS;
    m->source->inode->stale |= STATX_CTIME;
    if (m->target && (m->flags & RENAME_EXCHANGE))
        dentry_move(m->target, m->from.directory, m->from.name);
    else if (m->target)
        note_unlinked(m->target);
    dentry_move(m->source, m->to.directory, m->to.name);
}

static int send_rename(const struct renaming *m)
{
    const struct fuse_rename2_in in = {.newdir = m->to.directory->inode->nodeid, .flags = m->flags};
    struct kernel_request *r =
        kernel_inode_request(m->from.directory->inode, m->flags ? FUSE_RENAME2 : FUSE_RENAME, &in,
                             m->flags ? sizeof(in) : sizeof(struct fuse_rename_in));
    kernel_request_add_name(r, m->from.name);
    kernel_request_add_name(r, m->to.name);
    const int status = kernel_request_call(m->task, r, NULL, 0);
    if (status == 0)
        note_renamed(m);
    if (leaves_doubt(status))
        dentry_invalidate(m->source);
    if (leaves_doubt(status) && m->target)
        dentry_invalidate(m->target);
    return status;
}

/* Two files are locked in a fixed order. A directory that stays in its parent is not locked. */
static int lock_and_send_rename(const struct renaming *m)
{
    struct kernel_inode *first = m->source->inode, *second = m->target ? m->target->inode : NULL;
    if (kernel_inode_is_directory(first) && m->from.directory == m->to.directory)
        first = NULL;
    if (first && second && second->nodeid < first->nodeid) {
        first = second;
        second = m->source->inode;
    }
    if (first)
        rw_lock_write(&first->lock);
    if (second)
        rw_lock_write(&second->lock);
    const int status = send_rename(m);
    if (second)
        rw_lock_release(&second->lock);
    if (first)
        rw_lock_release(&first->lock);
    return status;
}

static int rename_locked(struct renaming *m)
{
    int status = find_both(m);
    if (status < 0 || (m->target && m->target->inode == m->source->inode))
        return status;
    status = may_rename(m);
    return status < 0 ? status : lock_and_send_rename(m);
}

static int rename_once(const struct change *c, int flags)
{
    struct renaming m = {.task = c->task, .flags = c->flags};
    int status = path_walk_to_parent(c->task, &m.from, c->source, flags);
    if (status == 0)
        status = path_walk_to_parent(c->task, &m.to, c->path, flags);
    if (status == 0 && m.from.directory->mount != m.to.directory->mount)
        status = -EXDEV;
    if (status == 0 && (!path_walk_has_plain_name(&m.from) || !path_walk_has_plain_name(&m.to)))
        status = -EBUSY;
    if (status == 0) {
        lock_directories(m.from.directory, m.to.directory);
        status = rename_locked(&m);
        unlock_directories(m.from.directory, m.to.directory);
    }
    dentry_put(m.target);
    dentry_put(m.source);
    path_walk_end(&m.to);
    path_walk_end(&m.from);
    return status;
}

int sys_rename(struct task *t, const char *from, const char *to, unsigned flags)
{
    return run(&(struct change){t, FUSE_RENAME, to, from, .flags = flags}, SYS_renameat2,
               rename_once);
}

/* ---- Others ---- */

static int enter_directory(struct task *t, struct dentry *dentry, void *ctx)
{
    (void)ctx;
    if (!kernel_inode_is_directory(dentry->inode))
        return -ENOTDIR;
    const int status = kernel_inode_permit(t, dentry->inode, X_OK);
    if (status < 0)
        return status;
    dentry_put(t->process->directory);
    t->process->directory = dentry_get(dentry);
    return 0;
}

int sys_chdir(struct task *t, const char *path)
{
    signals_enter(t, SYS_chdir, 0, 0, 0);
    return signals_leave(t, path_walk_and_act(t, path, WALK_FOLLOW, enter_directory, NULL));
}

int sys_getcwd(struct task *t)
{
    return t->process->directory->is_hashed ? 0 : -ENOENT;
}

static int read_target(struct task *t, struct dentry *dentry, void *ctx)
{
    const struct iovec *out = ctx;
    struct kernel_inode *link = dentry->inode;
    const int status = S_ISLNK(link->attr.mode) ? path_walk_read_link(t, link) : -EINVAL;
    if (status < 0)
        return status;
    const size_t bytes = min_of(strlen(link->target), out->iov_len);
    memcpy(out->iov_base, link->target, bytes);
    return (int)bytes;
}

ssize_t sys_readlink(struct task *t, const char *path, char *out, size_t bytes)
{
    signals_enter(t, SYS_readlinkat, AT_FDCWD, 0, 0);
    return signals_leave(t,
                         path_walk_and_act(t, path, 0, read_target, &(struct iovec){out, bytes}));
}
