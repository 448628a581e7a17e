/* SPDX-License-Identifier: MIT */
#include "store/sqlite/pace.h"

#include <fcntl.h>

#include "base/clock.h"
#include "disk/gentle.h"

int pace_piece_bytes(const struct pace *pace)
{
    if (pace->urgent)
        return PACE_URGENT_PIECE_BYTES;
    return pace->gentle ? GENTLE_PIECE_BYTES : PACE_PIECE_BYTES;
}

void pace_rest(uint64_t since_us)
{
    clock_sleep_us(clock_mono_us() - since_us);
}

void pace_rest_at(const struct pace *pace, uint64_t since_us)
{
    if (pace->urgent)
        return;
    if (pace->gentle)
        gentle_rest(since_us);
    else
        pace_rest(since_us);
}

bool pace_write_back_piece(int fd, int64_t *at, const struct pace *pace)
{
    uint64_t since_us = clock_mono_us();
    int piece = pace_piece_bytes(pace);
    int status =
        sync_file_range(fd, *at, piece, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    pace_rest_at(pace, since_us);
    *at += piece;
    return status == 0;
}

void pace_write_back(int fd, int64_t bytes, const struct pace *pace)
{
    for (int64_t at = 0; at < bytes && !pace->hurry;)
        pace_write_back_piece(fd, &at, pace);
}
