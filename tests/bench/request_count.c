/* SPDX-License-Identifier: MIT */
/*
 * request_count.c - counts a daemon's FUSE requests, for growth.py. Its metrics leave out those for
 * special files, on which raftfsctl and raftfs-http rely.
 *
 * A library for LD_PRELOAD. The count is 8 bytes in the file $REQUEST_COUNT_FILE, which must exist.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static _Atomic(uint64_t) *map_count(void)
{
    const char *path = getenv("REQUEST_COUNT_FILE");
    const int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (fd < 0)
        abort();
    void *count = mmap(nullptr, sizeof(uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (count == MAP_FAILED)
        abort();
    close(fd);
    return count;
}

/* Only the loop's thread calls it. */
void fuse_session_process_buf(void *session, const void *buf);
void fuse_session_process_buf(void *session, const void *buf)
{
    static void (*process)(void *session, const void *buf);
    static _Atomic(uint64_t) *count;
    if (!process) {
        process = dlsym(RTLD_NEXT, "fuse_session_process_buf");
        count = map_count();
    }
    ++*count;
    process(session, buf);
}
