/* SPDX-License-Identifier: MIT */
/*
 * open.c - open(2).
 *
 * With O_CREAT, a name that the kernel does not have is looked up and created under the directory's
 * exclusive lock. Before Linux 6.12, a name that it has is revalidated under that lock too; each
 * call takes one of the two ways by chance. OPEN is sent without a lock, and carries O_TRUNC. After
 * OPEN or CREATE, Linux can still fail the call: the daemon then gets a RELEASE without a FLUSH.
 */
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "kernel/open_files.h"
#include "kernel/path_walk.h"
#include "kernel/signals.h"
#include "machine/random.h"

/* The kernel's O_LARGEFILE, which it adds for every 64-bit program. The C library's is 0. */
#ifdef __aarch64__
enum { LARGE_FILE = 0400000 };
#else
enum { LARGE_FILE = 0100000 };
#endif

struct opening {
    struct task *task;
    int flags;
    mode_t mode;
    struct path_walk walk;
    struct dentry *dentry;
    struct open_file *file;
};

static bool is_exclusive(const struct opening *o)
{
    return (o->flags & O_CREAT) && (o->flags & O_EXCL);
}

/* The daemon then clears the setuid and setgid bits. */
static uint32_t open_flags_of(const struct opening *o, int flags)
{
    return (flags & O_TRUNC) && o->task->process->user != 0 ? FUSE_OPEN_KILL_SUIDGID : 0;
}

static int create(struct opening *o)
{
    struct dentry *directory = o->walk.directory;
    const int flags = is_exclusive(o) ? o->flags & ~O_TRUNC : o->flags;
    const struct fuse_create_in in = {.flags = (uint32_t)flags,
                                      .mode = S_IFREG | o->mode,
                                      .umask = TASK_UMASK,
                                      .open_flags = open_flags_of(o, flags)};
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out;
    struct kernel_request *r = kernel_inode_request(directory->inode, FUSE_CREATE, &in, sizeof(in));
    kernel_request_add_name(r, o->walk.name);
    int status = kernel_request_call(o->task, r, &out, sizeof(out));
    if (status == 0)
        status =
            dentry_add(directory, o->walk.name, &out.entry, KERNEL_INODE_ANY_VERSION, &o->dentry);
    if (status < 0)
        return status;
    directory->inode->stale |= STATX_BASIC_STATS;
    o->file = open_file_new(o->task, o->dentry, o->flags, &out.open);
    o->file->was_created = true;
    return 0;
}

/* Under the directory's lock. The right to create matters only if the name is absent. */
static int find_or_create(struct opening *o, bool must_ask)
{
    struct dentry *directory = o->walk.directory;
    if (directory->inode->is_removed)
        return -ENOENT;
    int status = dentry_revalidate(o->task, directory, o->walk.name, must_ask, &o->dentry);
    if (status < 0 || o->dentry)
        return status;
    const int refusal = kernel_inode_permit(o->task, directory->inode, W_OK | X_OK);
    status = dentry_ask(o->task, directory, o->walk.name, &o->dentry);
    if (status != -ENOENT)
        return status;
    return refusal < 0 ? refusal : create(o);
}

static int find_last(struct opening *o)
{
    struct path_walk *walk = &o->walk;
    int status = 0;
    if (!(o->flags & O_CREAT) || !path_walk_has_plain_name(walk))
        return path_walk_step(o->task, walk, &o->dentry);
    if (!is_exclusive(o) && random_chance("open without a lock", (uint64_t)o->task->id, 2))
        status =
            dentry_revalidate(o->task, walk->directory, walk->name, walk->must_ask, &o->dentry);
    if (status < 0 || o->dentry)
        return status;
    rw_lock_write(&walk->directory->inode->lock);
    status = find_or_create(o, walk->must_ask || is_exclusive(o));
    rw_lock_release(&walk->directory->inode->lock);
    return status;
}

static int find_and_follow(struct opening *o)
{
    const bool follows = !(o->flags & O_NOFOLLOW) && !is_exclusive(o);
    int status = find_last(o);
    while (status == 0 && follows && S_ISLNK(o->dentry->inode->attr.mode)) {
        status = path_walk_follow(o->task, &o->walk, o->dentry->inode);
        dentry_put(o->dentry);
        o->dentry = NULL;
        if (status == 0)
            status = find_last(o);
    }
    return status;
}

static int check_existing(const struct opening *o)
{
    struct kernel_inode *inode = o->dentry->inode;
    const bool reads = (o->flags & O_ACCMODE) != O_WRONLY;
    const bool writes = (o->flags & O_ACCMODE) != O_RDONLY || (o->flags & O_TRUNC);
    if (is_exclusive(o))
        return -EEXIST;
    if (kernel_inode_is_directory(inode) && (writes || (o->flags & O_CREAT)))
        return -EISDIR;
    if (!kernel_inode_is_directory(inode) && (o->flags & O_DIRECTORY))
        return -ENOTDIR;
    if (S_ISLNK(inode->attr.mode))
        return -ELOOP;
    return kernel_inode_permit(o->task, inode, (reads ? R_OK : 0) | (writes ? W_OK : 0));
}

/* The daemon has had O_TRUNC already. An error of the GETXATTR does not count. */
static void note_truncation(const struct opening *o)
{
    struct kernel_inode *inode = o->dentry->inode;
    inode->attr.size = 0;
    kernel_inode_note_write(inode, 0);
    (void)kernel_inode_ask_capabilities(o->task, inode);
    rw_lock_write(&inode->lock);
    inode->attr.size = 0;
    inode->knows_acl = false;
    rw_lock_release(&inode->lock);
}

static int open_existing(struct opening *o)
{
    struct kernel_inode *inode = o->dentry->inode;
    const uint32_t opcode = kernel_inode_is_directory(inode) ? FUSE_OPENDIR : FUSE_OPEN;
    const struct fuse_open_in in = {.flags = (uint32_t)(o->flags & ~(O_CREAT | O_EXCL)),
                                    .open_flags = open_flags_of(o, o->flags)};
    struct fuse_open_out out;
    int status = check_existing(o);
    if (status < 0)
        return status;
    struct kernel_request *r = kernel_inode_request(inode, opcode, &in, sizeof(in));
    status = kernel_request_call(o->task, r, &out, sizeof(out));
    if (status < 0)
        return status;
    o->file = open_file_new(o->task, o->dentry, o->flags, &out);
    if (o->flags & O_TRUNC)
        note_truncation(o);
    return 0;
}

/* Linux checks a new file's permissions too, although it asks for none. */
static int open_once(struct task *t, const char *path, int flags, mode_t mode, int walk_flags)
{
    struct opening o = {.task = t, .flags = (flags & ~O_CLOEXEC) | LARGE_FILE, .mode = mode};
    int status = path_walk_begin(t, &o.walk, path, walk_flags);
    if (status == 0)
        status = find_and_follow(&o);
    path_walk_end(&o.walk);
    if (status == 0)
        status = o.file ? kernel_inode_permit(t, o.file->inode, 0) : open_existing(&o);
    dentry_put(o.dentry);
    if (status == 0)
        return open_file_install(t, o.file, flags & O_CLOEXEC);
    open_file_put(o.file);
    return status;
}

int sys_open(struct task *t, const char *path, int flags, mode_t mode)
{
    signals_enter(t, SYS_openat, AT_FDCWD, 0, flags);
    const int result = open_once(t, path, flags, mode, 0);
    return signals_leave(t,
                         result == -ESTALE ? open_once(t, path, flags, mode, WALK_AGAIN) : result);
}
