/* SPDX-License-Identifier: MIT */
#include "fuse/caller/proc.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fuse/caller/inquiry.h"

enum { CHUNK_BYTES = 8192, STEP_BYTES = 4096, DOT_ENTRIES = 2 };

static bool prepare_path(char path[PROC_PATH_BYTES], pid_t thread, const char *name)
{
    if (thread <= 0)
        return false;
    inquiry_note_progress();
    snprintf(path, PROC_PATH_BYTES, "/proc/%d/%s", (int)thread, name);
    return true;
}

int proc_open(pid_t thread, const char *name, int flags)
{
    char path[PROC_PATH_BYTES];
    if (!prepare_path(path, thread, name))
        return -ESRCH;
    int fd = open(path, flags | O_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

bool proc_read(pid_t thread, const char *name, char *text, size_t bytes)
{
    int fd = proc_open(thread, name, O_RDONLY);
    ssize_t got = fd < 0 ? 0 : read(fd, text, bytes - 1);
    if (fd >= 0)
        close(fd);
    text[got > 0 ? got : 0] = '\0';
    return got > 0;
}

int proc_read_all(pid_t thread, const char *name, struct array *text)
{
    const int fd = proc_open(thread, name, O_RDONLY);
    if (fd < 0)
        return fd;
    for (ssize_t got = STEP_BYTES; got == STEP_BYTES;) {
        got = read(fd, array_extend(text, STEP_BYTES), STEP_BYTES);
        text->bytes -= STEP_BYTES - (size_t)(got > 0 ? got : 0);
    }
    close(fd);
    array_append(text, "", 1);
    return 0;
}

bool proc_read_link(pid_t thread, const char *name, char *target, size_t bytes)
{
    char path[PROC_PATH_BYTES];
    const ssize_t got = prepare_path(path, thread, name) ? readlink(path, target, bytes - 1) : 0;
    target[got > 0 ? got : 0] = '\0';
    return got > 0;
}

/* Of a line that is longer than a chunk, `take` gets the start. */
bool proc_read_lines(pid_t thread, const char *name, bool (*take)(void *ctx, const char *line),
                     void *ctx)
{
    char text[CHUNK_BYTES + 1];
    size_t kept = 0;
    bool wants_more = true, skips = false;
    int fd = proc_open(thread, name, O_RDONLY);
    if (fd < 0)
        return false;
    for (ssize_t got; wants_more && (got = read(fd, text + kept, CHUNK_BYTES - kept)) > 0;) {
        char *line = text, *end = text + kept + got;
        inquiry_note_progress();
        for (char *newline; wants_more && (newline = memchr(line, '\n', (size_t)(end - line)));
             line = newline + 1) {
            *newline = '\0';
            wants_more = skips || take(ctx, line);
            skips = false;
        }
        kept = (size_t)(end - line);
        memmove(text, line, kept);
        if (kept == CHUNK_BYTES) {
            text[kept] = '\0';
            wants_more = skips || take(ctx, text);
            skips = true;
            kept = 0;
        }
    }
    close(fd);
    return true;
}

bool proc_listing_open(struct proc_listing *listing, int fd)
{
    listing->fd = fd;
    listing->at = listing->bytes = 0;
    return fd >= 0;
}

int proc_listing_next(struct proc_listing *listing)
{
    for (;;) {
        if (listing->at == listing->bytes) {
            ssize_t got = getdents64(listing->fd, listing->entries, sizeof(listing->entries));
            if (got <= 0)
                return -1;
            listing->at = 0;
            listing->bytes = (size_t)got;
        }
        const char *entry = listing->entries + listing->at;
        const char *name = entry + offsetof(struct dirent64, d_name);
        unsigned short bytes;
        memcpy(&bytes, entry + offsetof(struct dirent64, d_reclen), sizeof(bytes));
        listing->at += bytes;
        inquiry_note_progress();
        if (isdigit((unsigned char)name[0]))
            return (int)strtol(name, NULL, 10);
    }
}

static void seek(struct proc_listing *listing, int64_t number)
{
    lseek(listing->fd, number + DOT_ENTRIES, SEEK_SET);
    listing->at = listing->bytes = 0;
}

static bool has_entries(struct proc_listing *listing, int64_t from, int count)
{
    seek(listing, from);
    while (count > 0 && proc_listing_next(listing) >= 0)
        count--;
    return count == 0;
}

/* Leaps ahead until too few follow, and then bisects. */
bool proc_listing_skip_to_last(struct proc_listing *listing, int from, int count)
{
    int64_t enough = from, too_few = INT_MAX;
    while (enough + 1 < too_few) {
        int64_t middle = (enough + too_few) / 2, leap = 2 * enough + 1;
        int64_t probe = leap < middle ? leap : middle;
        if (has_entries(listing, probe, count))
            enough = probe;
        else
            too_few = probe;
    }
    seek(listing, enough);
    return enough > from;
}

void proc_listing_close(struct proc_listing *listing)
{
    close(listing->fd);
}
