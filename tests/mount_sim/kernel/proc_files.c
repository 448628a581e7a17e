/* SPDX-License-Identifier: MIT */
/*
 * proc_files.c - /proc for the daemons, behind the C library's calls on files.
 *
 * No path below /proc reaches this machine's. Other fibers may run at each open, so a process can
 * change between two reads. A file's text is made at its first read, or at a read of its start.
 */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/number.h"
#include "kernel/inodes.h"
#include "kernel/path_walk.h"
#include "kernel/proc_text.h"
#include "machine/fiber.h"
#include "machine/memory_file.h"
#include "machine/wrap.h"

enum { NAME_BYTES = 32, DOT_ENTRIES = 2, LISTED_BYTES = 32 };

struct proc_file {
    struct description description;
    const struct task *task; /* NULL: it is /proc itself */
    char name[NAME_BYTES];
    struct kernel_inode *inode; /* of fd/N, opened with O_PATH */
    off_t position;
    int bytes;
    char text[PROC_TEXT_BYTES];
};

/* "/proc/ID/NAME", taken apart. */
struct proc_path {
    int status; /* 0, or the negative errno that using it gives */
    const struct task *task;
    const char *name;
    long link; /* the N of fd/N, or -1 */
};

static int fail_with(int status)
{
    errno = -status;
    return -1;
}

/* False: it is not below /proc. */
static bool parse_path(const char *path, struct proc_path *out)
{
    static const char prefix[] = "/proc/", links[] = "fd/";
    char *end;
    if (strncmp(path, prefix, strlen(prefix)) != 0)
        return false;
    const long id = strtol(path + strlen(prefix), &end, 10);
    if (id >= KERNEL_FIRST_PID) /* a daemon reads its own files within pthread_once() */
        fiber_preempt();
    const struct task *t = id > 0 ? proc_find_task((pid_t)id) : NULL;
    *out = (struct proc_path){.task = t, .name = *end ? end + 1 : end, .link = -1};
    if (t && strncmp(out->name, links, strlen(links)) == 0) {
        out->link = strtol(out->name + strlen(links), NULL, 10);
        proc_await_exec(t);
    }
    out->status = !t || !proc_shows(t) ? -ENOENT : proc_is_closed(t, out->name) ? -EACCES : 0;
    return true;
}

/* The inode of a mount behind fd/N, or NULL. */
static struct kernel_inode *follow_link(struct proc_path path)
{
    const struct open_file *file = path.link < 0 ? NULL : proc_file_of(path.task, path.link);
    return file ? file->inode : NULL;
}

/* ---- Open files ---- */

static ssize_t read_at(struct proc_file *file, void *out, size_t bytes, off_t offset)
{
    if (!file->task || file->task->phase == TASK_GONE)
        return -ESRCH;
    if (offset == 0)
        file->bytes = proc_text(file->task, file->name, file->text);
    if (file->bytes <= offset)
        return file->bytes < 0 ? file->bytes : 0;
    bytes = min_of(bytes, (size_t)(file->bytes - offset));
    memcpy(out, file->text + offset, bytes);
    return (ssize_t)bytes;
}

static ssize_t read_file(struct description *self, const struct iovec *parts, int count)
{
    (void)count;
    struct proc_file *file = (struct proc_file *)self;
    const ssize_t got = read_at(file, parts[0].iov_base, parts[0].iov_len, file->position);
    file->position += got > 0 ? got : 0;
    return got;
}

static void close_file(struct description *self)
{
    struct proc_file *file = (struct proc_file *)self;
    if (file->inode)
        kernel_inode_put(file->inode);
    memory_free(file);
}

static const struct description_type proc_type = {.read = read_file, .close = close_file};

static struct proc_file *find_file(int fd)
{
    return (struct proc_file *)descriptor_find(fd, &proc_type);
}

static int open_file(struct proc_path path, struct kernel_inode *inode, int flags)
{
    struct proc_file *file = memory_zalloc(sizeof(*file));
    file->description = (struct description){.type = &proc_type, .flags = O_RDONLY};
    file->task = path.task;
    file->inode = inode ? kernel_inode_get(inode) : NULL;
    snprintf(file->name, sizeof(file->name), "%s", path.name);
    return descriptor_open(&file->description, flags);
}

/* A daemon's thread walks its own mount (src/fuse/cache/own_descriptor.h). */
static int open_in_mount(const char *path, int flags)
{
    struct dentry *dentry;
    const int status = path_walk_resolve(proc_find_task(gettid()), path, 0, &dentry);
    if (status < 0)
        return fail_with(status);
    const int fd = open_file((struct proc_path){.name = ""}, dentry->inode, flags);
    dentry_put(dentry);
    return fd;
}

WRAP(int, open64, const char *path, int flags, mode_t mode)
{
    struct proc_path parsed;
    if (strcmp(path, "/proc") == 0)
        return open_file((struct proc_path){.name = ""}, NULL, flags);
    const char *special = strstr(path, "/.raft/");
    if (special && (flags & O_PATH))
        return open_in_mount(special, flags);
    if (!parse_path(path, &parsed))
        return memory_file_exists(path) ? memory_file_open(path, flags)
                                        : __real_open64(path, flags, mode);
    if (parsed.status < 0)
        return fail_with(parsed.status);
    struct kernel_inode *inode = follow_link(parsed);
    if (parsed.link >= 0 && !inode)
        return fail_with(-ENOENT);
    return open_file(parsed, inode, flags);
}

WRAP(ssize_t, pread64, int fd, void *out, size_t bytes, off_t offset)
{
    struct proc_file *file = find_file(fd);
    if (!file)
        return memory_file_is_open(fd) ? memory_file_read(fd, out, bytes, offset)
                                       : __real_pread64(fd, out, bytes, offset);
    const ssize_t got = read_at(file, out, bytes, offset);
    return got < 0 ? fail_with((int)got) : got;
}

/* Only SEEK_SET is used on /proc. */
WRAP(off_t, lseek64, int fd, off_t offset, int whence)
{
    struct proc_file *file = find_file(fd);
    if (!file)
        return __real_lseek64(fd, offset, whence);
    file->position = offset;
    return offset;
}

/* ---- Listings. A position is the next number, counted after "." and "..". ---- */

/* The threads of a process, or without one the processes of the daemon's node. */
static long next_task(const struct task *of, long from)
{
    long next = !of && from <= INIT_PID ? INIT_PID : -1;
    list_for_each_entry (struct task, t, &kernels[of ? of->node : fiber_node()].tasks, link) {
        const bool is_listed =
            of ? t->process == of->process && t->id != t->process->id : t->id == t->process->id;
        if (is_listed && proc_shows(t) && t->id >= from && (next < 0 || t->id < next))
            next = t->id;
    }
    return next;
}

static long next_descriptor(const struct task *t, long from)
{
    for (long fd = from; fd < proc_descriptors_end(t); fd++)
        if (proc_file_of(t, fd) || proc_is_padding(t, fd))
            return fd;
    return -1;
}

/* A process's first thread is listed first, whatever its ID. */
static long next_entry(struct proc_file *file)
{
    const long from = file->position > DOT_ENTRIES ? file->position - DOT_ENTRIES : 0;
    const bool lists_threads = strcmp(file->name, "task") == 0;
    if (file->task && file->task->phase == TASK_GONE)
        return -1;
    if (file->task && lists_threads && from == 0) {
        file->position = DOT_ENTRIES + 1;
        return file->task->process->id;
    }
    const long next = file->task && !lists_threads ? next_descriptor(file->task, from)
                                                   : next_task(file->task, from);
    if (next >= 0)
        file->position = DOT_ENTRIES + next + 1;
    return next;
}

WRAP(ssize_t, getdents64, int fd, void *out, size_t bytes)
{
    struct proc_file *file = find_file(fd);
    size_t done = 0;
    if (!file)
        return __real_getdents64(fd, out, bytes);
    while (done + LISTED_BYTES <= bytes) {
        struct dirent64 entry = {.d_reclen = LISTED_BYTES};
        const long number = next_entry(file);
        if (number < 0)
            break;
        snprintf(entry.d_name, sizeof(entry.d_name), "%ld", number);
        memcpy((char *)out + done, &entry, LISTED_BYTES);
        done += LISTED_BYTES;
    }
    return (ssize_t)done;
}

/* ---- Attributes ---- */

/* With AT_STATX_FORCE_SYNC, the daemon's thread sends a GETATTR to its own mount. */
WRAP(int, statx, int fd, const char *path, int flags, unsigned mask, struct statx *out)
{
    const struct proc_file *file = find_file(fd);
    struct proc_path parsed;
    if (!file && !parse_path(path, &parsed))
        return __real_statx(fd, path, flags, mask, out);
    if (!file && parsed.status < 0)
        return fail_with(parsed.status);
    if (!file && proc_is_padding(parsed.task, parsed.link)) {
        *out = (struct statx){.stx_ino = 1, .stx_mode = S_IFCHR, .stx_dev_minor = PADDING_MINOR};
        return 0;
    }
    struct kernel_inode *inode = file ? file->inode : follow_link(parsed);
    if (!inode)
        return fail_with(-ENOENT);
    struct fuse_attr attr = inode->attr;
    if (flags & AT_STATX_FORCE_SYNC) {
        const int status = kernel_inode_ask(proc_find_task(gettid()), inode, NULL, &attr);
        if (status < 0)
            return fail_with(status);
    }
    *out = (struct statx){.stx_ino = attr.ino,
                          .stx_mode = (uint16_t)attr.mode,
                          .stx_size = attr.size,
                          .stx_ctime = {.tv_sec = (int64_t)attr.ctime, .tv_nsec = attr.ctimensec},
                          .stx_dev_major = major(inode->mount->device),
                          .stx_dev_minor = minor(inode->mount->device)};
    return 0;
}

/* All processes are in one PID namespace. */
WRAP(int, stat64, const char *path, struct stat *out)
{
    struct proc_path parsed;
    if (strcmp(path, "/proc/self/ns/pid") == 0) {
        *out = (struct stat){.st_ino = 1};
        return 0;
    }
    if (!parse_path(path, &parsed))
        return __real_stat64(path, out);
    if (parsed.status < 0 || parsed.name[0])
        return fail_with(-ENOENT);
    *out = (struct stat){.st_mode = S_IFDIR,
                         .st_uid = parsed.task->process->user,
                         .st_gid = parsed.task->process->group};
    return 0;
}

WRAP(ssize_t, readlink, const char *path, char *out, size_t bytes)
{
    struct proc_path parsed;
    if (strcmp(path, "/proc/self") == 0)
        return snprintf(out, bytes, "%d", getpid());
    if (!parse_path(path, &parsed))
        return __real_readlink(path, out, bytes);
    if (parsed.status < 0 || strcmp(parsed.name, "ns/user") != 0)
        return fail_with(parsed.status < 0 ? parsed.status : -ENOENT);
    return snprintf(out, bytes, "user:[1]");
}
