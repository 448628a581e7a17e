/* SPDX-License-Identifier: MIT */
#include "raft/log/segment.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "disk/file.h"
#include "disk/pace.h"
#include "disk/space.h"
#include "raft/log/log.h"

enum { PIECE_BYTES = 1024 * 1024 };

#define RECYCLED SEGMENT_RESERVE ".new"

void segment_path(const char *dir, uint64_t number, char path[SEGMENT_PATH_BYTES])
{
    snprintf(path, SEGMENT_PATH_BYTES, "%s/%08" PRIu64 ".seg", dir, number);
}

int segment_open(const char *dir, uint64_t number, int flags)
{
    char path[SEGMENT_PATH_BYTES];
    segment_path(dir, number, path);
    return open(path, flags | O_CLOEXEC, 0600);
}

int segment_read(int fd, void *out, uint32_t bytes, uint32_t offset)
{
    for (uint32_t done = 0; done < bytes;) {
        ssize_t n = pread(fd, (uint8_t *)out + done, bytes - done, offset + done);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? -errno : -EUCLEAN;
        done += (uint32_t)n;
    }
    return 0;
}

int segment_read_direct(const char *path, void *out, uint32_t bytes, uint32_t offset)
{
    int fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* some filesystems ignore O_DIRECT */
    int status = segment_read(fd, out, bytes, offset);
    close(fd);
    return status;
}

void segment_bypass_cache(int fd)
{
    if (fcntl(fd, F_SETFL, O_DIRECT) == 0)
        posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* what was read or written before */
}

/* A direct write must be aligned, as the disk defines that. False: it was not direct. */
static bool use_cache(int fd)
{
    int flags = fcntl(fd, F_GETFL);
    return flags >= 0 && (flags & O_DIRECT) && fcntl(fd, F_SETFL, 0) == 0;
}

int segment_write(int fd, const void *data, uint32_t bytes, uint32_t offset)
{
    for (uint32_t done = 0; done < bytes;) {
        ssize_t n = pwrite(fd, (const uint8_t *)data + done, bytes - done, offset + done);
        int error = n < 0 ? errno : 0;
        if (error == EINTR || (error == EINVAL && use_cache(fd)))
            continue;
        if (n < 0)
            return -error;
        done += (uint32_t)n;
    }
    return 0;
}

/* A look at the free space, so that a full disk is not written to in vain again and again. */
static bool has_room(const char *dir, uint32_t bytes)
{
    return space_allows_segment(disk_space(dir), bytes);
}

static int allocate(int fd, uint32_t bytes)
{
    int status;
    file_overwrite_in_place(fd);
    do
        status = fallocate(fd, 0, 0, bytes) < 0 ? -errno : 0;
    while (status == -EINTR);
    return status;
}

/*
 * Zeroes that were really written: allocated ones alone would leave each sync metadata to change.
 * Each piece is on the disk before the next, so that no heap of dirty pages stands before another
 * file's sync.
 */
static int fill(int fd, uint32_t bytes, enum segment_pace (*ask)(void *ctx), void *ctx)
{
    uint8_t *zeroes = memset(memory_alloc_pages(PIECE_BYTES), 0, PIECE_BYTES);
    int status = 0;
    segment_bypass_cache(fd);
    for (uint32_t at = 0, piece = 0; status == 0 && at < bytes; at += piece) {
        enum segment_pace pace = ask ? ask(ctx) : SEGMENT_HURRY;
        uint64_t since_us = clock_mono_us();
        piece = pace == SEGMENT_GENTLE ? GENTLE_PIECE_BYTES : PIECE_BYTES;
        piece = bytes - at < piece ? bytes - at : piece;
        status = pace == SEGMENT_STOP ? -ECANCELED : segment_write(fd, zeroes, piece, at);
        if (status == 0 &&
            sync_file_range(fd, at, piece, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) <
                0 &&
            errno != ENOSYS)
            status = -errno;
        if (status == 0 && pace == SEGMENT_GENTLE)
            pace_rest(&pace_gentle, since_us);
    }
    memory_free(zeroes);
    return status;
}

int segment_make(const char *dir, const char *name, uint32_t bytes,
                 enum segment_pace (*ask)(void *ctx), void *ctx)
{
    char aside[SEGMENT_PATH_BYTES], path[SEGMENT_PATH_BYTES];
    snprintf(aside, sizeof(aside), "%s/%s.new", dir, name);
    file_join(dir, name, path);
    bool recycled = strcmp(name, SEGMENT_RESERVE) == 0 && segment_is_made(dir, RECYCLED, bytes);
    if (!recycled && !has_room(dir, bytes))
        return -ENOSPC;
    int fd = open(aside, O_RDWR | O_CREAT | (recycled ? 0 : O_TRUNC) | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int status = recycled ? 0 : allocate(fd, bytes); /* a full XFS refuses even that */
    bool allocated_only = strcmp(name, SEGMENT_RESERVE) == 0 || (ask && ask(ctx) == SEGMENT_BULK);
    if (status == -EOPNOTSUPP || (status == 0 && (recycled || !allocated_only)))
        status = fill(fd, bytes, ask, ctx);
    if (status == 0 && fdatasync(fd) < 0)
        status = -errno;
    close(fd);
    if (status == 0 && rename(aside, path) < 0)
        status = -errno;
    if (status < 0 && !(recycled && status == -ECANCELED))
        unlink(aside);
    return status;
}

bool segment_is_made(const char *dir, const char *name, uint32_t bytes)
{
    char path[SEGMENT_PATH_BYTES];
    struct stat st;
    file_join(dir, name, path);
    return stat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == bytes;
}

void raft_log_make_room(const char *dir)
{
    static const char *const names[] = {SEGMENT_SPARE, SEGMENT_RESERVE, RECYCLED};
    char path[SEGMENT_PATH_BYTES];
    for (int i = 0; i < 3; i++) {
        file_join(dir, names[i], path);
        if (unlink(path) == 0)
            return; /* one is enough, though XFS and btrfs show its room only later */
    }
}

void segment_sweep(const char *dir, uint32_t bytes)
{
    static const char *const names[] = {SEGMENT_SPARE ".new", SEGMENT_FIRST ".new", SEGMENT_FIRST,
                                        RECYCLED};
    char path[SEGMENT_PATH_BYTES];
    for (uint32_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        file_join(dir, names[i], path);
        if (strcmp(names[i], RECYCLED) != 0 || !segment_is_made(dir, RECYCLED, bytes))
            unlink(path);
    }
}

int segment_begin(const char *dir, const char *name, uint64_t number, const void *beginning,
                  uint32_t bytes)
{
    char from[SEGMENT_PATH_BYTES], to[SEGMENT_PATH_BYTES];
    file_join(dir, name, from);
    segment_path(dir, number, to);
    int fd = open(from, O_RDWR | O_CLOEXEC);
    int status = fd < 0 ? -errno : segment_write(fd, beginning, bytes, 0);
    if (status == 0 && (fdatasync(fd) < 0 || rename(from, to) < 0))
        status = -errno;
    if (status == 0)
        return fd;
    if (fd >= 0)
        close(fd);
    unlink(from); /* after a failed sync it may hold anything */
    return status;
}

int segment_list(const char *dir, uint64_t **numbers, uint32_t *count)
{
    DIR *d = opendir(dir);
    *numbers = NULL;
    *count = 0;
    if (!d)
        return -errno;
    for (struct dirent *e; (e = readdir(d));) {
        uint64_t number;
        int end = 0;
        if (sscanf(e->d_name, "%" SCNu64 ".seg%n", &number, &end) != 1 || end == 0 ||
            e->d_name[end] != '\0')
            continue;
        *numbers = memory_realloc(*numbers, (*count + 1) * sizeof(**numbers));
        (*numbers)[(*count)++] = number;
    }
    closedir(d);
    if (*count)
        qsort(*numbers, *count, sizeof(**numbers), compare_u64);
    return 0;
}

int segment_remove(const char *dir, uint64_t number, bool recycle)
{
    char path[SEGMENT_PATH_BYTES], aside[SEGMENT_PATH_BYTES];
    segment_path(dir, number, path);
    file_join(dir, RECYCLED, aside);
    if (recycle && rename(path, aside) == 0)
        return 0;
    return unlink(path) < 0 ? -errno : 0;
}
