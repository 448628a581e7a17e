/* SPDX-License-Identifier: MIT */
/*
 * roll.c - the log moves on to its next segment, and knows which entries its segments hold.
 *
 * A segment is begun with a header from which the log can be recovered without the older ones, and
 * becomes part of the log in one moment, by the rename that gives it its name.
 *
 * The files are preallocated (keeper.c). One more, the reserve, is used only once the disk is full.
 * A submitted write cannot be withdrawn, and all later ones wait for it, so any write may use it.
 * It is the caller that keeps the reserve for deletes and elections, by submitting nothing else
 * once raft_log_room_bytes() is used up. Without a reserve, that figure excludes the last part of
 * the segment instead. So it always does in a cramped log (keeper.c), whose reserve is for all.
 */
#include <string.h>
#include <unistd.h>

#include "base/grow.h"
#include "raft/log/log_state.h"

enum {
    KEPT_DIVISOR = 8,  /* of a segment, without a reserve */
    SPARE_DIVISOR = 4, /* the part of a segment after which the next one is made */
};

/* ---- What the segments hold ---- */

void log_add_segment(struct raft_log *log, uint64_t number, uint64_t before)
{
    log->segments = grow_if_full(log->segments, log->segment_count, &log->segment_capacity,
                                 sizeof(*log->segments));
    log->segments[log->segment_count++] = (struct log_segment){.number = number, .before = before};
}

void log_truncate_index(struct raft_log *log, uint64_t from)
{
    log_index_truncate(&log->index, from);
    for (uint32_t i = log->segment_count; i > 0 && log->segments[i - 1].before >= from; i--) {
        log->segments[i - 1].before = from - 1;
        log->segments[i - 1].headless = true;
    }
}

void log_restart_index(struct raft_log *log, uint64_t index, uint64_t term)
{
    log_index_restart(&log->index, index, term);
    log_forget_configs(log, 0);
    log->segments[0] = log->segments[log->segment_count - 1];
    log->segments[0].before = index;
    log->segments[0].headless = false;
    log->segment_count = 1;
    pthread_cond_signal(&log->keeper_wanted);
}

void log_drop_segments(struct raft_log *log, uint64_t index)
{
    uint32_t gone = 0;
    for (uint32_t i = 1; i < log->segment_count; i++) {
        const struct log_segment *s = &log->segments[i];
        if (s->before + s->headless <= index) /* headless, it begins with its first entry as base */
            gone = i;
    }
    if (gone == 0)
        return;
    log_index_compact(&log->index, log->segments[gone].before);
    log->segment_count -= gone;
    memmove(log->segments, log->segments + gone, log->segment_count * sizeof(*log->segments));
}

/* ---- Room ---- */

enum log_room log_find_room(const struct raft_log *log, uint32_t sectors)
{
    if (sectors <= (log->options.segment_bytes - log->offset) / FORMAT_SECTOR_BYTES)
        return LOG_ROOM_HERE;
    if (log->has_spare)
        return LOG_ROOM_SPARE;
    return (log->full || log->is_cramped) && log->has_reserve ? LOG_ROOM_RESERVE : LOG_ROOM_NONE;
}

int64_t raft_log_room_bytes(struct raft_log *log)
{
    int64_t segment_bytes = log->options.segment_bytes;
    pthread_mutex_lock(&log->lock);
    int64_t bytes = log->in_reserve ? 0 : segment_bytes - log->offset;
    if (log->has_spare || (log->is_cramped && log->has_reserve))
        bytes += segment_bytes - log->options.block_bytes;
    if (!log->has_reserve || log->is_cramped)
        bytes -= segment_bytes / KEPT_DIVISOR;
    bytes = bytes / FORMAT_SECTOR_BYTES * FORMAT_STREAM_BYTES - (int64_t)log->queued_bytes;
    pthread_mutex_unlock(&log->lock);
    return bytes;
}

void log_want_spare(struct raft_log *log)
{
    uint32_t part_bytes = log->options.segment_bytes / SPARE_DIVISOR;
    uint32_t due_offset = log->is_cramped ? 2 * part_bytes : part_bytes;
    if (log->spare_wanted || log->offset <= due_offset)
        return;
    log->spare_wanted = true;
    pthread_cond_signal(&log->keeper_wanted);
}

/* ---- The next segment ---- */

/* Takes a file that was made ahead, or makes one. */
static int take(struct raft_log *log, enum log_room room, uint64_t number)
{
    const char *name = room == LOG_ROOM_SPARE     ? SEGMENT_SPARE
                       : room == LOG_ROOM_RESERVE ? SEGMENT_RESERVE
                                                  : SEGMENT_FIRST;
    int status = 0;
    if (room == LOG_ROOM_MADE)
        status = segment_make(log->dir, name, log->options.segment_bytes, NULL, NULL);
    return status < 0 ? status
                      : segment_begin(log->dir, name, number, log->batch, log->options.block_bytes);
}

/* Lays out a segment's first block in log->batch, and returns where the log stands behind it. */
static struct format_header build_first_block(struct raft_log *log, struct format_header h)
{
    struct format_batch empty;
    uint32_t sectors = log->options.block_bytes / FORMAT_SECTOR_BYTES - 1;
    memset(log->batch, 0, log->options.block_bytes);
    format_header_encode(&h, log->batch);
    if (sectors == 0)
        return h;
    format_batch_begin(&empty, log->batch + FORMAT_SECTOR_BYTES, sectors, h.first_batch++, h.chain);
    format_batch_pad(&empty, h.hard);
    format_batch_end(&empty);
    h.chain = empty.chain;
    return h;
}

/* Begins the next file; the index does not know of it yet. */
static int begin(struct raft_log *log, enum log_room room, uint64_t last_index, uint64_t last_term)
{
    struct format_header h = {.incarnation = log->options.incarnation,
                              .number = log->number + 1,
                              .first_batch = log->next_batch,
                              .last_index = last_index,
                              .last_term = last_term,
                              .hard = log->hard,
                              .chain = log->chain};
    h = build_first_block(log, h);
    int fd = take(log, room, h.number);
    int status = fd < 0 ? fd : 0;
    if (status == 0)
        log_sync_dir(log);
    pthread_mutex_lock(&log->lock);
    if (room == LOG_ROOM_SPARE)
        log->has_spare = false;
    if (room == LOG_ROOM_RESERVE)
        log->has_reserve = false;
    if (status == 0)
        log->in_reserve = room == LOG_ROOM_RESERVE && !log->is_cramped;
    log->spare_wanted = status < 0;
    pthread_cond_signal(&log->keeper_wanted);
    pthread_mutex_unlock(&log->lock);
    if (status < 0)
        return status;
    if (log->fd >= 0)
        close(log->fd);
    log->fd = fd;
    log->inode = 0;
    log->number = h.number;
    log->next_batch = h.first_batch;
    log->chain = h.chain;
    pthread_mutex_lock(&log->lock);
    log->offset = log->options.block_bytes;
    log->batch_count = log->batch_bytes = 0;
    pthread_mutex_unlock(&log->lock);
    segment_bypass_cache(fd);
    return 0;
}

int log_begin_segment(struct raft_log *log, enum log_room room)
{
    pthread_mutex_lock(&log->lock);
    uint64_t last = log->index.last_index, term = log_index_term(&log->index, last);
    pthread_mutex_unlock(&log->lock);
    int status = begin(log, room, last, term);
    if (status < 0)
        return status;
    pthread_mutex_lock(&log->lock);
    log_add_segment(log, log->number, last);
    pthread_mutex_unlock(&log->lock);
    return 0;
}
