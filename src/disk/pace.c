/* SPDX-License-Identifier: MIT */
#include "disk/pace.h"

#include <fcntl.h>

#include "base/clock.h"
#include "base/number.h"

enum { BUSY_US = 10 * 1000, IDLE_US = 1000 * 1000, FAST_US = 50 * 1000 };

const struct pace pace_steady, pace_gentle = {.gentle = true};
_Atomic(uint64_t) pace_log_written_us;
static _Thread_local bool was_fast; /* the last piece */

int pace_piece_bytes(const struct pace *pace)
{
    bool is_idle = pace_log_written_us < clock_mono_us() - IDLE_US;
    if (pace->urgent || (!pace->gentle && is_idle && was_fast))
        return PACE_LARGE_PIECE_BYTES;
    return pace->gentle ? GENTLE_PIECE_BYTES : PACE_PIECE_BYTES;
}

void pace_rest(const struct pace *pace, uint64_t since_us)
{
    if (pace->urgent)
        return;
    uint64_t took_us = clock_mono_us() - since_us;
    was_fast = !pace->gentle && took_us < FAST_US;
    if (pace->gentle)
        clock_sleep_us(min_of(took_us * GENTLE_REST_FACTOR, GENTLE_MAX_REST_US));
    else if (pace_log_written_us >= since_us - BUSY_US)
        clock_sleep_us(took_us);
}

bool pace_write_back_piece(int fd, int64_t *at, const struct pace *pace)
{
    uint64_t since_us = clock_mono_us();
    int piece = pace_piece_bytes(pace);
    int status =
        sync_file_range(fd, *at, piece, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    pace_rest(pace, since_us);
    *at += piece;
    return status == 0;
}

void pace_write_back(int fd, int64_t bytes, const struct pace *pace)
{
    for (int64_t at = 0; at < bytes && !pace->hurry;)
        pace_write_back_piece(fd, &at, pace);
}
