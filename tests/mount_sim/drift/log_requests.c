/* SPDX-License-Identifier: MIT */
/*
 * log_requests.c - appends each request that a real daemon reads to the file that REQUEST_LOG
 * names, through LD_PRELOAD. side.h has the format.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#include "../../faults/next.h"
#include "kernel/request_text.h"

/* The last is enough for any request's arguments and names. */
enum { MISC_MAJOR = 10, FUSE_MINOR = 229, KEPT_BYTES = 8192 };

/* Newer kernels try it once, and libfuse refuses it. */
enum { COPY_FILE_RANGE_64 = 53 };

static void log_request(int fd, const struct iovec *parts, int count, ssize_t got)
{
    alignas(uint64_t) char request[KEPT_BYTES];
    char text[REQUEST_TEXT_BYTES];
    struct stat st;
    if (got < (ssize_t)sizeof(struct fuse_in_header) || fstat(fd, &st) < 0 ||
        !S_ISCHR(st.st_mode) || st.st_rdev != makedev(MISC_MAJOR, FUSE_MINOR))
        return;
    const size_t wanted = (size_t)got < sizeof(request) ? (size_t)got : sizeof(request);
    size_t done = 0;
    for (int i = 0; i < count && done < wanted; i++) {
        const size_t bytes = parts[i].iov_len < wanted - done ? parts[i].iov_len : wanted - done;
        memcpy(request + done, parts[i].iov_base, bytes);
        done += bytes;
    }
    const struct fuse_in_header *in = (const void *)request;
    if (in->opcode == COPY_FILE_RANGE_64)
        return;
    const char *path = getenv("REQUEST_LOG");
    const int log = path ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (log < 0 || dprintf(log, "%" PRIu64 " %s\n", in->unique, request_text(in, text)) < 0)
        abort();
    close(log);
}

ssize_t read(int fd, void *out, size_t bytes)
{
    const ssize_t got = NEXT(read)(fd, out, bytes);
    log_request(fd, &(struct iovec){out, bytes}, 1, got);
    return got;
}

ssize_t readv(int fd, const struct iovec *parts, int count)
{
    const ssize_t got = NEXT(readv)(fd, parts, count);
    log_request(fd, parts, count, got);
    return got;
}
