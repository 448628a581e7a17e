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

enum { CHUNK_BYTES = 8192, DOT_ENTRIES = 2, ONE_ENTRY_BYTES = 32 };

int proc_open(pid_t thread, const char *name, int flags)
{
    char path[PROC_PATH_BYTES];
    if (thread <= 0)
        return -ESRCH;
    inquiry_note_progress();
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)thread, name);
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

static int next(struct proc_listing *listing, size_t fetched_bytes)
{
    for (;;) {
        if (listing->at == listing->bytes) {
            ssize_t got = getdents64(listing->fd, listing->entries, fetched_bytes);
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

int proc_listing_next(struct proc_listing *listing)
{
    return next(listing, sizeof(listing->entries));
}

void proc_listing_seek(struct proc_listing *listing, int number)
{
    lseek(listing->fd, (off_t)number + DOT_ENTRIES, SEEK_SET);
    listing->at = listing->bytes = 0;
}

/* Leaps ahead until nothing follows, and then bisects. */
int proc_listing_last(struct proc_listing *listing, int from)
{
    int64_t present = from, absent = INT_MAX;
    while (present + 1 < absent) {
        int64_t middle = (present + absent) / 2, leap = 4 * present + 1;
        int64_t probe = leap < middle ? leap : middle;
        proc_listing_seek(listing, (int)probe);
        int found = next(listing, ONE_ENTRY_BYTES);
        if (found < probe)
            absent = probe;
        else
            present = found;
    }
    return (int)present;
}

void proc_listing_close(struct proc_listing *listing)
{
    close(listing->fd);
}
