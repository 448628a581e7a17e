/* SPDX-License-Identifier: MIT */
/*
 * salvage.c - makes a log that lacks segments usable again, for a recovery.
 *
 * A run is a sequence of segments, none empty, without a gap in their numbers. Each run is a log
 * by itself, since its first header says where it begins. The newest run that begins no later than
 * the state machine ends has all the entries that can still be applied. The other segments are
 * renamed, not deleted. Nothing depends on the order of that, so it can be repeated after a crash.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/memory.h"
#include "disk/file.h"
#include "raft/log/log.h"
#include "raft/log/segment.h"

/* What the file lacks reads as zeroes. 0 or a negative errno. */
static int read_header(const char *dir, uint64_t number, uint8_t sector[FORMAT_SECTOR_BYTES])
{
    memset(sector, 0, FORMAT_SECTOR_BYTES);
    int fd = segment_open(dir, number, O_RDONLY);
    if (fd < 0)
        return -errno;
    int status = segment_read(fd, sector, FORMAT_SECTOR_BYTES, 0);
    close(fd);
    return status == -EUCLEAN ? 0 : status;
}

/* Or it was, and the batch that then found the log lost has left a hole before it. */
static bool is_empty(const char *dir, uint64_t number)
{
    static const uint8_t zeroes[FORMAT_SECTOR_BYTES];
    uint8_t sector[FORMAT_SECTOR_BYTES];
    return read_header(dir, number, sector) == 0 && memcmp(sector, zeroes, sizeof(zeroes)) == 0;
}

/* The length of the run that begins with the first of these. */
static uint32_t run_length(const char *dir, const uint64_t *numbers, uint32_t count)
{
    uint32_t n = 0;
    while (n < count && numbers[n] == numbers[0] + n && !is_empty(dir, numbers[n]))
        n++;
    return n;
}

bool raft_log_lacks_segments(const char *dir)
{
    uint64_t *numbers;
    uint32_t count;
    int status = segment_list(dir, &numbers, &count);
    bool lacks = status == -ENOENT ||
                 (status == 0 && (count == 0 || run_length(dir, numbers, count) < count));
    memory_free(numbers);
    return lacks;
}

/* 1 if it begins no later than after entry `index`, else 0; or a negative errno. */
static int continues(const char *dir, uint64_t number, uint64_t index)
{
    uint8_t sector[FORMAT_SECTOR_BYTES];
    struct format_header header = {0};
    int status = read_header(dir, number, sector);
    if (status == 0)
        status = format_header_decode(&header, sector);
    return status < 0 ? status : header.last_index <= index;
}

static int quarantine(const char *dir, uint64_t number)
{
    char path[SEGMENT_PATH_BYTES], aside[SEGMENT_PATH_BYTES + 16];
    segment_path(dir, number, path);
    snprintf(aside, sizeof(aside), "%s.unused", path);
    return rename(path, aside) < 0 ? -errno : file_sync_dir(dir);
}

int raft_log_salvage(const char *dir, uint64_t applied_index, char why[RAFT_LOG_WHY_BYTES])
{
    uint64_t *numbers;
    uint32_t count, first = 0, kept = 0;
    int status = segment_list(dir, &numbers, &count);
    if (status == -ENOENT)
        return 0;
    for (uint32_t i = 0, length = 0; status >= 0 && i < count; i += length ? length : 1) {
        length = run_length(dir, numbers + i, count - i);
        status = length ? continues(dir, numbers[i], applied_index) : 0;
        if (status > 0) {
            first = i;
            kept = length;
        }
    }
    for (uint32_t i = 0; status >= 0 && i < count; i++)
        if (i < first || i >= first + kept)
            status = quarantine(dir, numbers[i]);
    memory_free(numbers);
    if (status < 0)
        snprintf(why, RAFT_LOG_WHY_BYTES,
                 "the remaining segments in %s cannot be salvaged: %s. To recover without them, "
                 "move that directory away",
                 dir, strerror(-status));
    return status < 0 ? status : (int)kept;
}
