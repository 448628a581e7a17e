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
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { TURN_BYTES = 256 * 1024, FILES = 4096 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int64_t idle_us; /* when the disk has done all that it was given */
static struct {
    ino_t ino;
    int64_t bytes;
} dirty[FILES];

static int64_t now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

/* In bytes per microsecond; 0: unlimited. */
static int64_t rate(void)
{
    char text[16] = "";
    const char *link = getenv("SLOW_DISK");
    return link && readlink(link, text, sizeof(text) - 1) > 0 ? strtol(text, NULL, 10) : 0;
}

static void transfer(int64_t bytes)
{
    for (int64_t per_us; bytes > 0 && (per_us = rate()) > 0; bytes -= TURN_BYTES) {
        pthread_mutex_lock(&lock);
        int64_t now = now_us();
        idle_us =
            (idle_us > now ? idle_us : now) + (bytes < TURN_BYTES ? bytes : TURN_BYTES) / per_us;
        int64_t wait_us = idle_us - now;
        pthread_mutex_unlock(&lock);
        usleep((useconds_t)wait_us);
    }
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
    return syscall(SYS_pwrite64, fd, data, bytes, offset);
}

ssize_t pread64(int fd, void *out, size_t bytes, off64_t offset)
{
    static _Thread_local int64_t owed_bytes;
    if (is_uncached(fd))
        owed_bytes += (int64_t)bytes;
    if (owed_bytes >= TURN_BYTES) {
        transfer(owed_bytes);
        owed_bytes = 0;
    }
    return syscall(SYS_pread64, fd, out, bytes, offset);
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
