/* SPDX-License-Identifier: MIT */
/*
 * presence.c - notices that a segment was deleted, moved, replaced or truncated under the log.
 *
 * An open file outlives its name, so writes and syncs would succeed although the next start cannot
 * find them. After each sync the writer therefore looks its segment up by name. The others are
 * checked when a segment is begun, at closing, and by raft_log_check(). Once one is gone the log is
 * lost until it is closed: nothing more is written, removed or reported as durable.
 *
 * A log that lacks only its newest segments looks whole to the next start, which would then vote
 * without what it has acknowledged. So an empty file takes the newest one's place: every release
 * finds that corrupt, and moving the segment back undoes it.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "disk/file.h"
#include "raft/log/log_state.h"

/* Asks for no times: since Linux 6.13 that makes the next write update the inode. */
static int look_up(int fd, const char *path, struct statx *out)
{
    return statx(fd, path, AT_EMPTY_PATH, STATX_INO | STATX_SIZE, out) < 0 ? -errno : 0;
}

uint64_t log_inode_of(int fd, const char *path)
{
    struct statx found;
    return look_up(fd, path, &found) == 0 ? found.stx_ino : 0;
}

/* With an inode of 0, any file of full size will do. An error other than absence proves nothing. */
static bool is_gone(const struct raft_log *log, uint64_t number, uint64_t inode)
{
    char path[SEGMENT_PATH_BYTES];
    struct statx found;
    segment_path(log->dir, number, path);
    int status = look_up(AT_FDCWD, path, &found);
    if (status < 0)
        return status == -ENOENT || status == -ENOTDIR;
    return (inode && found.stx_ino != inode) || found.stx_size < log->options.segment_bytes;
}

static void mark_end(const struct raft_log *log, uint64_t newest)
{
    uint64_t *numbers;
    uint32_t count;
    if (log_inode_of(AT_FDCWD, log->dir) != log->dir_inode ||
        segment_list(log->dir, &numbers, &count) < 0)
        return;
    bool looks_whole = count > 0 && numbers[count - 1] < newest;
    memory_free(numbers);
    int fd = looks_whole ? segment_open(log->dir, newest, O_WRONLY | O_CREAT | O_EXCL) : -1;
    if (fd < 0)
        return; /* the next check tries again */
    close(fd);
    (void)file_sync_dir(log->dir);
}

static void find_range(struct raft_log *log, uint64_t *oldest, uint64_t *newest)
{
    pthread_mutex_lock(&log->lock);
    *oldest = log->segments[0].number;
    *newest = log->segments[log->segment_count - 1].number;
    pthread_mutex_unlock(&log->lock);
}

static void lose(struct raft_log *log)
{
    uint64_t oldest, newest;
    find_range(log, &oldest, &newest);
    mark_end(log, newest);
    pthread_mutex_lock(&log->lock);
    bool is_news = !log->lost;
    log->lost = true;
    pthread_cond_signal(&log->writer_wanted);
    pthread_mutex_unlock(&log->lock);
    if (is_news && log->options.on_lost)
        log->options.on_lost(log->options.ctx);
}

void raft_log_check(struct raft_log *log)
{
    uint64_t oldest, newest, unused;
    bool lost = log->lost;
    find_range(log, &oldest, &newest);
    for (uint64_t number = oldest; !lost && number <= newest; number++) {
        if (!is_gone(log, number, 0))
            continue;
        find_range(log, &oldest, &unused); /* the keeper may have removed it meanwhile */
        lost = number >= oldest;
    }
    if (lost)
        lose(log);
}

bool log_confirm_segment(struct raft_log *log)
{
    if (log->inode == 0)
        log->inode = log_inode_of(log->fd, "");
    if (is_gone(log, log->number, log->inode))
        lose(log);
    return !log->lost;
}

void log_sync_dir(struct raft_log *log)
{
    struct statx found;
    if (log->dir_inode && look_up(AT_FDCWD, log->dir, &found) == -ENOENT)
        lose(log);
    else
        file_sync(log->dir_fd, log->dir);
}
