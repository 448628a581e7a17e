/* SPDX-License-Identifier: MIT */
/*
 * disk_faults.c - a disk that stands still, or fails to sync or to read, for the process that
 * preloads this.
 *
 *     LD_PRELOAD=…/disk_faults.so  DISK_FAULTS=DIR  DISK_FAULTS_PATHS=PREFIX  program…
 *
 * Only syncs and reads of files whose absolute path begins with PREFIX are concerned, whichever
 * thread makes them; a PREFIX that ends in $ is the whole path. The switches are files in DIR,
 * looked for at each of these:
 *
 *     DIR/stall       the sync waits until the file is gone, and makes DIR/stalled to say so
 *     DIR/fail        the sync takes the file away and fails with EIO: one sync for each such file
 *     DIR/lose        likewise, and until then pwrite(2) does nothing: the dirty pages are dropped
 *     DIR/fail-read   one pread(2) fails with EIO
 *     DIR/bad-page    each pread(2) at the offset that this symbolic link spells fails with EIO
 *     DIR/unreadable  each pread(2) fails with EIO while the file is there
 *     DIR/unwritable  each pwrite(2) fails with EIO while the file is there
 *     DIR/read-only   likewise with EROFS
 *     DIR/over-quota  likewise with EDQUOT
 *     DIR/stall-read  each pread(2) waits until the file is gone, and makes DIR/stalled
 *
 * While fail-read, unreadable or stall-read is there, nothing is in the page cache for who asks by
 * preadv2(2) with RWF_NOWAIT. While DIR/early-eof is there, that call reads half a page and then
 * returns 0, as Linux 5.9 and 5.10 may.
 *
 * Everything else, writes too, works: the page cache takes what the disk would not.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

typedef int sync_function(int fd);
typedef ssize_t read_function(int fd, void *out, size_t bytes, off64_t offset);
typedef ssize_t write_function(int fd, const void *data, size_t bytes, off64_t offset);
typedef ssize_t look_function(int fd, const struct iovec *to, int count, off64_t offset, int flags);

static void switch_path(const char *name, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s", getenv("DISK_FAULTS"), name);
}

static bool concerned(int fd)
{
    char link[64], path[PATH_MAX];
    const char *prefix = getenv("DISK_FAULTS_PATHS");
    if (!prefix || !getenv("DISK_FAULTS"))
        return false;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path, sizeof(path) - 2);
    if (n < 0)
        return false;
    memcpy(path + n, "$", 2);
    return strncmp(path, prefix, strlen(prefix)) == 0;
}

static void wait_while(const char *name)
{
    char stall[PATH_MAX], stalled[PATH_MAX];
    switch_path(name, stall);
    if (access(stall, F_OK) < 0)
        return;
    switch_path("stalled", stalled);
    int fd = open(stalled, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
    while (access(stall, F_OK) == 0)
        nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
}

static bool must_fail(const char *name)
{
    char fail[PATH_MAX];
    switch_path(name, fail);
    return unlink(fail) == 0;
}

static int sync_or_not(const char *name, int fd)
{
    sync_function *real;
    *(void **)&real = dlsym(RTLD_NEXT, name);
    if (concerned(fd)) {
        wait_while("stall");
        if (must_fail("fail") || must_fail("lose")) {
            errno = EIO;
            return -1;
        }
    }
    return real(fd);
}

int fsync(int fd)
{
    return sync_or_not("fsync", fd);
}

int fdatasync(int fd)
{
    return sync_or_not("fdatasync", fd);
}

static bool has_switch(const char *name)
{
    char path[PATH_MAX];
    switch_path(name, path);
    return access(path, F_OK) == 0;
}

static bool is_bad_page(off64_t offset)
{
    char path[PATH_MAX], text[32] = "";
    switch_path("bad-page", path);
    return readlink(path, text, sizeof(text) - 1) > 0 && strtoll(text, NULL, 10) == offset;
}

/* SQLite's and, with 64 bits, everybody's. */
ssize_t pread64(int fd, void *out, size_t bytes, off64_t offset)
{
    read_function *real;
    *(void **)&real = dlsym(RTLD_NEXT, "pread64");
    if (concerned(fd) &&
        (has_switch("unreadable") || is_bad_page(offset) || must_fail("fail-read"))) {
        errno = EIO;
        return -1;
    }
    if (concerned(fd))
        wait_while("stall-read");
    return real(fd, out, bytes, offset);
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t offset)
{
    write_function *real;
    *(void **)&real = dlsym(RTLD_NEXT, "pwrite64");
    int error = !concerned(fd)             ? 0
                : has_switch("unwritable") ? EIO
                : has_switch("read-only")  ? EROFS
                : has_switch("over-quota") ? EDQUOT
                                           : 0;
    if (error) {
        errno = error;
        return -1;
    }
    return concerned(fd) && has_switch("lose") ? (ssize_t)bytes : real(fd, data, bytes, offset);
}

ssize_t preadv64v2(int fd, const struct iovec *to, int count, off64_t offset, int flags)
{
    look_function *real;
    *(void **)&real = dlsym(RTLD_NEXT, "preadv64v2");
    if (concerned(fd) &&
        (has_switch("unreadable") || has_switch("fail-read") || has_switch("stall-read"))) {
        errno = EAGAIN;
        return -1;
    }
    if (!concerned(fd) || !has_switch("early-eof"))
        return real(fd, to, count, offset, flags);
    size_t before_end = offset % 4096 < 2048 && to->iov_len > 2048 ? 2048 : 0;
    return real(fd, &(struct iovec){to->iov_base, before_end}, 1, offset, flags);
}
