/* SPDX-License-Identifier: MIT */
/*
 * nth_call.c - makes the k-th disk call, name lookup or transfer on the feed go wrong, in the
 * process that preloads this.
 *
 *     LD_PRELOAD=…/nth_call.so  NTH_CALL_PLAN=FILE  NTH_CALL_DIR=DIR  program…
 *
 * FILE holds a struct plan, which the test shares through a mapping (injector.py), so the count
 * goes on across restarts. Calls are counted by kind and file, because the threads that use
 * different files run in no fixed order. A file is named by its path below DIR, without the digits
 * and the names of snapshots. Calls that the C library makes for stdio are not seen.
 *
 * Syncs never reach the disk. Instead, a plan for syncs keeps the previous content of every write
 * until its file is synced. A failed sync or a power cut puts that content back, as if the dirty
 * pages had been dropped. Nor is space preallocated, which is costly on tmpfs: files only grow.
 *
 * The feed, between a client and its member, is the only user of send(2) and recv(2) on TCP. Peers
 * use read(2). With NTH_CALL_LAG=FILE, a member reads nothing from them while that plan's LAG
 * lasts.
 *
 * The effects from BROKEN on are the fault matrix's. They count nothing: they last while the plan
 * is armed, and its file is an extended pattern of fnmatch(3).
 *
 * Every host name that ends in .test is 127.0.0.1; DNS is never asked. Any thread.
 */
#include "next.h"

#include <ctype.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* injector.py has the same two lists, and the same struct. */
enum call { READ, WRITE, SYNC, RENAME, UNLINK, ALLOCATE, LOOKUP, SEND, RECEIVE };
enum effect {
    TRACE,      /* nothing goes wrong: each call and its stack go to FILE.trace */
    ONCE,       /* it fails */
    PERSISTENT, /* so does each later call of its kind, on any file */
    SHORT,      /* it transfers half */
    FULL,       /* it writes half, and then no write or allocation finds space */
    SLOW,       /* it waits until the plan is disarmed, like each later call of its kind */
    KILL,       /* SIGKILL before it */
    POWER_CUT,  /* the same, and what was not synced is lost */
    RESTART,    /* SIGUSR2 before it, which gets a moment to take effect */
    CUT,        /* the connection of the feed that was used last is shut down before it */
    LAG,        /* the member that serves the client falls behind, until the plan is disarmed */
    BROKEN,     /* each call of its kind on those files fails with EIO; WRITE includes ALLOCATE */
    STALLED,    /* each call on those files waits */
    UNREAD,     /* no TCP connection is read */
    UNREAD_BULK /* the same, for each connection on which BULK_BYTES have arrived at once */
};

enum { FILE_BYTES = 64, SECTOR_BYTES = 512, RESTART_WAIT_MS = 100, MOST_FRAMES = 100 };
enum { BULK_BYTES = 16 * 1024 };

struct plan {
    _Atomic(uint32_t) armed, seen, fired;
    uint32_t call, effect, k;
    char file[FILE_BYTES];
};

enum outcome { PASS, HALF, FAIL };

/* The content that a write has replaced. The newest comes first. */
struct undo {
    struct undo *next;
    off_t offset;
    size_t bytes;
    char content[];
};

/* Its descriptor is never closed: that would drop POSIX locks, and free the inode number. */
struct dirty_file {
    struct dirty_file *next;
    ino_t ino;
    int fd;
    struct undo *undo;
};

static struct plan no_plan, *plan = &no_plan, *lag_plan = &no_plan;
static _Atomic(int) feed_fd = -1;
static _Atomic(ino_t) feed_ino; /* the descriptor may have been reused */
static const char *dir = "";
static int trace_fd = -1;
static pthread_mutex_t dirty_lock = PTHREAD_MUTEX_INITIALIZER;
static struct dirty_file *dirty_files;

static struct plan *map_plan(const char *path)
{
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    void *shared = mmap(NULL, sizeof(*plan), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (fd < 0 || shared == MAP_FAILED)
        abort();
    close(fd);
    return shared;
}

__attribute__((constructor)) static void load_plan(void)
{
    char trace[PATH_MAX];
    const char *path = getenv("NTH_CALL_PLAN"), *lag_path = getenv("NTH_CALL_LAG");
    dir = getenv("NTH_CALL_DIR");
    plan = map_plan(dir ? path : NULL);
    if (lag_path)
        lag_plan = map_plan(lag_path);
    snprintf(trace, sizeof(trace), "%s.trace", path);
    if (plan->effect == TRACE)
        trace_fd = open(trace, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

static void sleep_ms(long ms)
{
    nanosleep(&(struct timespec){.tv_nsec = ms * 1000000}, NULL);
}

/* ---- Names ---- */

static bool name_path(const char *path, char file[FILE_BYTES])
{
    size_t dir_bytes = strlen(dir), used = 0;
    if (strncmp(path, dir, dir_bytes) != 0 || (path[dir_bytes] && path[dir_bytes] != '/'))
        return false;
    const char *rest = path[dir_bytes] ? path + dir_bytes + 1 : ".";
    if (strncmp(rest, "snapshots/", strlen("snapshots/")) == 0)
        rest = "snapshots/*";
    for (; *rest && *rest != ' ' && used < FILE_BYTES - 1; rest++)
        if (!isdigit((unsigned char)*rest))
            file[used++] = *rest;
    file[used] = '\0';
    return true;
}

static bool name_fd(int fd, char file[FILE_BYTES])
{
    char path[64], target[PATH_MAX] = "";
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return readlink(path, target, sizeof(target) - 1) > 0 && name_path(target, file);
}

/* ---- Dirty pages, under dirty_lock ---- */

static struct dirty_file *find_dirty(int fd)
{
    char link[64];
    struct stat st;
    if (fstat(fd, &st) < 0 || !S_ISREG(st.st_mode))
        return NULL;
    for (struct dirty_file *f = dirty_files; f; f = f->next)
        if (f->ino == st.st_ino)
            return f;
    struct dirty_file *f = malloc(sizeof(*f));
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (!f)
        abort();
    *f = (struct dirty_file){dirty_files, st.st_ino, open(link, O_RDWR | O_CLOEXEC), NULL};
    return dirty_files = f;
}

static void remember(struct dirty_file *f, size_t bytes, off_t offset)
{
    struct undo *u = calloc(1, sizeof(*u) + bytes);
    if (!u || syscall(SYS_pread64, f->fd, u->content, bytes, offset) < 0)
        abort();
    u->next = f->undo;
    u->offset = offset;
    u->bytes = bytes;
    f->undo = u;
}

static void clean(struct dirty_file *f, bool lost)
{
    off_t size = lseek(f->fd, 0, SEEK_END);
    for (struct undo *u; (u = f->undo); free(u)) {
        f->undo = u->next;
        size_t left = u->offset < size ? (size_t)(size - u->offset) : 0;
        if (lost)
            syscall(SYS_pwrite64, f->fd, u->content, u->bytes < left ? u->bytes : left, u->offset);
    }
}

/* ---- Sockets ---- */

static bool is_tcp(int fd)
{
    int protocol = 0;
    getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &(socklen_t){sizeof(protocol)});
    return protocol == IPPROTO_TCP;
}

static ino_t ino_of(int fd)
{
    struct stat st;
    return fstat(fd, &st) == 0 ? st.st_ino : 0;
}

/* False: there is no connection. */
static bool cut_feed(void)
{
    int fd = feed_fd;
    return fd >= 0 && ino_of(fd) == feed_ino && shutdown(fd, SHUT_RDWR) == 0;
}

static bool lags(int fd)
{
    return lag_plan->effect == LAG && lag_plan->armed && lag_plan->fired && is_tcp(fd);
}

static bool is_unread(int fd)
{
    int waiting = 0;
    if (!plan->armed || plan->effect < UNREAD || !is_tcp(fd))
        return false;
    if (plan->effect == UNREAD_BULK && (ioctl(fd, FIONREAD, &waiting) < 0 || waiting < BULK_BYTES))
        return false;
    plan->fired = true;
    return true;
}

static ssize_t read_nothing(void)
{
    sleep_ms(10); /* the socket stays readable, so the caller is back at once */
    errno = EAGAIN;
    return -1;
}

/* ---- The plan ---- */

static enum outcome fail(enum call call)
{
    errno = call == ALLOCATE || plan->effect == FULL ? ENOSPC : EIO;
    return FAIL;
}

static enum outcome lasting_effect(enum call call)
{
    if (plan->effect == FULL)
        return call == WRITE || call == ALLOCATE ? fail(call) : PASS;
    if (call != plan->call)
        return PASS;
    while (plan->effect == SLOW && plan->armed)
        sleep_ms(10);
    return plan->effect == PERSISTENT ? fail(call) : PASS;
}

static enum outcome fire(enum call call)
{
    plan->fired = true;
    switch (plan->effect) {
    case ONCE:
        return fail(call);
    case SHORT:
    case FULL:
        return HALF;
    case POWER_CUT:
        pthread_mutex_lock(&dirty_lock);
        for (struct dirty_file *f = dirty_files; f; f = f->next)
            clean(f, true);
        [[fallthrough]];
    case KILL:
        raise(SIGKILL);
        abort();
    case RESTART:
        kill(getpid(), SIGUSR2);
        sleep_ms(RESTART_WAIT_MS);
        return PASS;
    case CUT:
        plan->fired = cut_feed();
        return PASS;
    default:
        return lasting_effect(call);
    }
}

/* The same in each process: address space randomization keeps the offsets within pages. */
static uint64_t hash_stack(void)
{
    void *frames[MOST_FRAMES];
    uint64_t hash = 0;
    for (int i = backtrace(frames, MOST_FRAMES); i-- > 0;)
        hash = hash * 1000003 + (uintptr_t)frames[i] % 4096;
    return hash;
}

static bool is_faulty(const char *file)
{
    return plan->armed && fnmatch(plan->file, file, FNM_EXTMATCH) == 0;
}

static enum outcome standing_effect(enum call call, const char *file)
{
    bool broken = plan->effect == BROKEN && (call == ALLOCATE ? WRITE : call) == plan->call;
    if (call >= LOOKUP || (!broken && plan->effect != STALLED) || !is_faulty(file))
        return PASS;
    plan->fired = true;
    if (broken) {
        errno = EIO;
        return FAIL;
    }
    while (plan->armed)
        sleep_ms(50);
    return PASS;
}

static enum outcome count(enum call call, const char *file)
{
    if (!plan->armed)
        return PASS;
    if (plan->effect >= BROKEN)
        return standing_effect(call, file);
    if (plan->effect == TRACE) {
        dprintf(trace_fd, "%d %s %jx\n", call, file, (uintmax_t)hash_stack());
        return PASS;
    }
    if (plan->fired)
        return lasting_effect(call);
    bool counted = call == plan->call && strcmp(file, plan->file) == 0;
    return counted && ++plan->seen == plan->k ? fire(call) : PASS;
}

static enum outcome count_fd(enum call call, int fd)
{
    char file[FILE_BYTES];
    bool concerned = call == plan->call || plan->effect == TRACE || plan->effect == FULL ||
                     plan->effect == BROKEN || plan->effect == STALLED;
    return plan->armed && concerned && name_fd(fd, file) ? count(call, file) : PASS;
}

static enum outcome count_path(enum call call, const char *path)
{
    char file[FILE_BYTES];
    return name_path(path, file) ? count(call, file) : PASS;
}

static enum outcome count_transfer(enum call call, int fd)
{
    if (!is_tcp(fd))
        return PASS;
    feed_ino = ino_of(fd);
    feed_fd = fd;
    return count(call, "feed");
}

/* Half, but whole sectors of a large transfer: direct I/O takes no others. */
static size_t share(enum outcome outcome, size_t bytes)
{
    size_t half = (bytes + 1) / 2;
    return outcome == PASS ? bytes : half < SECTOR_BYTES ? half : half - half % SECTOR_BYTES;
}

/* ---- The calls ---- */

ssize_t read(int fd, void *buf, size_t nbytes)
{
    if (lags(fd) || is_unread(fd))
        return read_nothing();
    enum outcome o = count_fd(READ, fd);
    return o == FAIL ? -1 : NEXT(read)(fd, buf, share(o, nbytes));
}

ssize_t pread64(int fd, void *buf, size_t nbytes, off64_t offset)
{
    enum outcome o = count_fd(READ, fd);
    return o == FAIL ? -1 : NEXT(pread64)(fd, buf, share(o, nbytes), offset);
}

ssize_t preadv64v2(int fp, const struct iovec *iovec, int count, off64_t offset, int flags)
{
    char file[FILE_BYTES];
    if (flags & RWF_NOWAIT && plan->effect == STALLED && name_fd(fp, file) && is_faulty(file)) {
        errno = EAGAIN; /* nothing is in the page cache */
        return -1;
    }
    enum outcome o = count_fd(READ, fp);
    const struct iovec first = {iovec->iov_base, share(o, iovec->iov_len)};
    return o == FAIL ? -1
                     : syscall(SYS_preadv2, fp, o == PASS ? iovec : &first, o == PASS ? count : 1,
                               offset, 0, flags);
}

/* At the descriptor's own position if `offset` is negative. */
static ssize_t write_at(int fd, const void *data, size_t bytes, off64_t offset)
{
    char file[FILE_BYTES];
    enum outcome o = count_fd(WRITE, fd);
    if (o == FAIL)
        return -1;
    bool tracked = plan->call == SYNC && name_fd(fd, file);
    if (tracked) {
        pthread_mutex_lock(&dirty_lock);
        struct dirty_file *f = find_dirty(fd);
        if (f)
            remember(f, bytes, offset < 0 ? lseek(fd, 0, SEEK_CUR) : offset);
    }
    ssize_t n = offset < 0 ? NEXT(write)(fd, data, share(o, bytes))
                           : NEXT(pwrite64)(fd, data, share(o, bytes), offset);
    if (tracked)
        pthread_mutex_unlock(&dirty_lock);
    return n;
}

ssize_t write(int fd, const void *buf, size_t n)
{
    return write_at(fd, buf, n, -1);
}

ssize_t pwrite64(int fd, const void *buf, size_t n, off64_t offset)
{
    return write_at(fd, buf, n, offset);
}

ssize_t send(int fd, const void *buf, size_t n, int flags)
{
    return sendto(fd, buf, share(count_transfer(SEND, fd), n), flags, NULL, 0);
}

ssize_t recv(int fd, void *buf, size_t n, int flags)
{
    if (is_unread(fd))
        return read_nothing();
    return recvfrom(fd, buf, share(count_transfer(RECEIVE, fd), n), flags, NULL, NULL);
}

int fsync(int fd)
{
    bool failed = count_fd(SYNC, fd) == FAIL;
    if (plan->call == SYNC) {
        pthread_mutex_lock(&dirty_lock);
        struct dirty_file *f = find_dirty(fd);
        if (f)
            clean(f, failed);
        pthread_mutex_unlock(&dirty_lock);
    }
    if (failed)
        errno = EIO;
    return failed ? -1 : 0;
}

int fdatasync(int fildes)
{
    return fsync(fildes);
}

int renameat2(int oldfd, const char *old, int newfd, const char *new, unsigned flags)
{
    return count_path(RENAME, new) == FAIL
               ? -1
               : (int)syscall(SYS_renameat2, oldfd, old, newfd, new, flags);
}

int rename(const char *old, const char *new)
{
    return renameat2(AT_FDCWD, old, AT_FDCWD, new, 0);
}

int link(const char *from, const char *to)
{
    return count_path(RENAME, to) == FAIL ? -1 : linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}

int unlink(const char *name)
{
    bool fails = access(name, F_OK) == 0 && count_path(UNLINK, name) == FAIL;
    return fails ? -1 : unlinkat(AT_FDCWD, name, 0);
}

int fallocate64(int fd, int mode, off64_t offset, off64_t len)
{
    struct stat st;
    if (count_fd(ALLOCATE, fd) == FAIL || fstat(fd, &st) < 0)
        return -1;
    if (mode & ~FALLOC_FL_KEEP_SIZE)
        return (int)syscall(SYS_fallocate, fd, mode, offset, len);
    return mode || offset + len <= st.st_size ? 0 : (int)syscall(SYS_ftruncate, fd, offset + len);
}

int ftruncate64(int fd, off64_t length)
{
    return count_fd(ALLOCATE, fd) == FAIL ? -1 : (int)syscall(SYS_ftruncate, fd, length);
}

/*
 * No fault: a node that has to search every process for inotify watches costs twice as much. The
 * search for a lock's holders lists fdinfo instead, and is not affected.
 */
int open64(const char *file, int oflag, ...)
{
    va_list args;
    va_start(args, oflag);
    bool creates = oflag & O_CREAT || (oflag & O_TMPFILE) == O_TMPFILE;
    mode_t mode = creates ? va_arg(args, mode_t) : 0;
    va_end(args);
    if (fnmatch("/proc/[0-9]*/fd", file, FNM_PATHNAME) != 0)
        return openat(AT_FDCWD, file, oflag, mode);
    errno = ENOENT;
    return -1;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    typeof(&getaddrinfo) real = NEXT(getaddrinfo);
    const struct addrinfo numeric = {.ai_flags = AI_NUMERICHOST,
                                     .ai_socktype = req ? req->ai_socktype : 0};
    const char *domain = name ? strrchr(name, '.') : NULL;
    if (!domain || strcmp(domain, ".test") != 0)
        return real(name, service, &numeric, pai);
    return count(LOOKUP, name) == FAIL ? EAI_AGAIN : real("127.0.0.1", service, &numeric, pai);
}
