/* SPDX-License-Identifier: MIT */
/*
 * slow_disk.c - a disk of limited bandwidth, for the process that preloads this.
 *
 *     LD_PRELOAD=…/slow_disk.so  SLOW_DISK=LINK  SLOW_DISK_UNCACHED=FILE  program…
 *
 * While the symbolic link LINK exists, it spells the disk's rate in MB/s. What pwrite(2) has
 * written to a file takes its time when that file is synced or written back. FILE is never in the
 * page cache: each pread(2) of it takes its time too. All threads share the disk, in turns of 256
 * KiB.
 *
 * While LINK.seek exists too, it spells the milliseconds of a seek, and FILE has a page cache of
 * 32 MiB, which is empty at first. A page that is not in it costs a seek, unless it follows the
 * thread's previous one, and preadv2(2) with RWF_NOWAIT fails for it.
 */
#include "next.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { TURN_BYTES = 256 * 1024, FILES = 4096 };
enum { PAGE_BYTES = 4096, CACHED_PAGES = 8192, MOST_PAGES = 1 << 18 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int64_t idle_us; /* when the disk has done all that it was given */
static struct {
    ino_t ino;
    int64_t bytes;
} dirty[FILES];
static _Atomic(int64_t) misses = CACHED_PAGES;
static _Atomic(int64_t) used_at[MOST_PAGES]; /* `misses` at each page's last read */

static int64_t now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

/* 0: there is no such link. */
static int64_t setting(const char *suffix)
{
    char path[PATH_MAX], text[16] = "";
    const char *link = getenv("SLOW_DISK");
    if (!link)
        return 0;
    snprintf(path, sizeof(path), "%s%s", link, suffix);
    return readlink(path, text, sizeof(text) - 1) > 0 ? strtol(text, NULL, 10) : 0;
}

/* In bytes per microsecond; 0: unlimited. */
static int64_t rate(void)
{
    return setting("");
}

static int64_t seek_us(void)
{
    return setting(".seek") * 1000;
}

static void occupy(int64_t us)
{
    pthread_mutex_lock(&lock);
    int64_t now = now_us();
    idle_us = (idle_us > now ? idle_us : now) + us;
    int64_t wait_us = idle_us - now;
    pthread_mutex_unlock(&lock);
    usleep((useconds_t)wait_us);
}

static void transfer(int64_t bytes)
{
    for (int64_t per_us; bytes > 0 && (per_us = rate()) > 0; bytes -= TURN_BYTES)
        occupy((bytes < TURN_BYTES ? bytes : TURN_BYTES) / per_us);
}

/* Adds to the file's dirty bytes, and then takes up to `most` of them. Returns those. */
static int64_t exchange_dirty(int fd, int64_t added, int64_t most)
{
    struct stat st;
    if (fstat(fd, &st) < 0)
        return 0;
    size_t slot = st.st_ino % FILES;
    pthread_mutex_lock(&lock);
    int64_t bytes = added + (dirty[slot].ino == st.st_ino ? dirty[slot].bytes : 0);
    int64_t taken = bytes < most ? bytes : most;
    dirty[slot].ino = st.st_ino;
    dirty[slot].bytes = bytes - taken;
    pthread_mutex_unlock(&lock);
    return taken;
}

static bool is_uncached(int fd)
{
    static _Atomic(ino_t) ino;
    struct stat st;
    const char *path = getenv("SLOW_DISK_UNCACHED");
    if (ino == 0 && path && stat(path, &st) == 0)
        ino = st.st_ino;
    return fstat(fd, &st) == 0 && st.st_ino == ino;
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset)
{
    exchange_dirty(fd, (int64_t)bytes, 0);
    return NEXT(pwrite64)(fd, data, bytes, offset);
}

/* Whether the page is cached; then it stays so for longer. */
static bool touch_page(off64_t offset)
{
    _Atomic(int64_t) *at = &used_at[offset / PAGE_BYTES % MOST_PAGES];
    if (misses - *at >= CACHED_PAGES)
        return false;
    *at = misses;
    return true;
}

/* Returns how many bytes come from the disk. */
static int64_t load(size_t bytes, off64_t offset)
{
    static thread_local off64_t next_offset;
    int64_t us = seek_us();
    if (us == 0)
        return (int64_t)bytes;
    if (touch_page(offset))
        return 0;
    if (offset != next_offset)
        occupy(us);
    next_offset = offset + (off64_t)bytes;
    used_at[offset / PAGE_BYTES % MOST_PAGES] = ++misses;
    return (int64_t)bytes;
}

ssize_t preadv64v2(int fd, const struct iovec *to, int count, off64_t offset, int flags)
{
    if (!(flags & RWF_NOWAIT) || !is_uncached(fd) || seek_us() == 0)
        return syscall(SYS_preadv2, fd, to, count, offset, offset >> 32, flags);
    if (touch_page(offset))
        return preadv(fd, to, count, offset);
    errno = EAGAIN;
    return -1;
}

ssize_t pread64(int fd, void *out, size_t bytes, off64_t offset)
{
    static thread_local int64_t owed_bytes;
    if (is_uncached(fd))
        owed_bytes += load(bytes, offset);
    if (owed_bytes >= TURN_BYTES) {
        transfer(owed_bytes);
        owed_bytes = 0;
    }
    return NEXT(pread64)(fd, out, bytes, offset);
}

int fsync(int fd)
{
    transfer(exchange_dirty(fd, 0, INT64_MAX));
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    transfer(exchange_dirty(fd, 0, INT64_MAX));
    return (int)syscall(SYS_fdatasync, fd);
}

/* The sync that follows it reports any error. */
int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
    (void)offset;
    if (flags & SYNC_FILE_RANGE_WAIT_AFTER)
        transfer(exchange_dirty(fd, 0, count ? count : INT64_MAX));
    return 0;
}
