/* SPDX-License-Identifier: MIT */
/*
 * Background writes are gentle until something waits for them, and hide no error (disk/pace.h).
 *
 * The calls that write back and sync are this test's own. They do nothing, note what concerns one
 * file, and can hold up the first piece. As in Linux, a write-back error is reported once to each
 * descriptor that is open by then, by a sync or by a write-back that waits.
 */
#include "../store/harness.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "disk/pace.h"
#include "node/history/archive.h"
#include "node/history/recorder.h"
#include "raft/log/log_state.h"
#include "store/sqlite/checkpoint.h"
#include "store/sqlite/wal.h"

enum { KIB = 1024, MIB = 1024 * KIB, MOST_FDS = 256, MOST_PIECES = 1024, PATH_BYTES = 256 };

/* ---- The disk ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct disk {
    const char *name;     /* the end of the watched file's path */
    bool holds;           /* each piece, until released */
    unsigned free_pieces; /* but for so many */
    bool fails;           /* the next piece */
    bool has_error[MOST_FDS];
    unsigned syncs;
    unsigned pieces;
    off_t piece_bytes[MOST_PIECES];
} disk;

static thread_local uint64_t *rested_us; /* NULL: this thread really sleeps */

static bool is_watched(int fd)
{
    char path[32], target[PATH_BYTES];
    snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    ssize_t n = readlink(path, target, sizeof(target));
    ssize_t bytes = disk.name ? (ssize_t)strlen(disk.name) : 0;
    return bytes && n >= bytes && memcmp(target + n - bytes, disk.name, (size_t)bytes) == 0;
}

/* Gives up the lock. */
static int report_error_to(int fd)
{
    bool has_error = disk.has_error[fd];
    disk.has_error[fd] = false;
    pthread_mutex_unlock(&lock);
    if (has_error)
        errno = EIO;
    return has_error ? -1 : 0;
}

int sync_file_range(int fd, off_t offset, off_t bytes, unsigned flags)
{
    (void)offset;
    pthread_mutex_lock(&lock);
    if (!(flags & SYNC_FILE_RANGE_WAIT_AFTER) || !is_watched(fd))
        return pthread_mutex_unlock(&lock);
    disk.piece_bytes[disk.pieces++ % MOST_PIECES] = bytes;
    pthread_cond_broadcast(&changed);
    while (disk.holds && disk.pieces > disk.free_pieces)
        pthread_cond_wait(&changed, &lock);
    for (int other = 0; disk.fails && other < MOST_FDS; other++)
        disk.has_error[other] = is_watched(other);
    disk.fails = false;
    return report_error_to(fd);
}

int fdatasync(int fd)
{
    pthread_mutex_lock(&lock);
    if (!is_watched(fd))
        return pthread_mutex_unlock(&lock);
    disk.syncs++;
    pthread_cond_broadcast(&changed);
    return report_error_to(fd);
}

int fsync(int fd)
{
    return fdatasync(fd);
}

int __real_nanosleep(const struct timespec *time, struct timespec *left);
int __wrap_nanosleep(const struct timespec *time, struct timespec *left);

int __wrap_nanosleep(const struct timespec *time, struct timespec *left)
{
    if (!rested_us)
        return __real_nanosleep(time, left);
    *rested_us += (uint64_t)time->tv_sec * 1000000 + (uint64_t)time->tv_nsec / 1000;
    return 0;
}

static void watch(struct disk how)
{
    pthread_mutex_lock(&lock);
    disk = how;
    pthread_mutex_unlock(&lock);
}

/* Returns the size of that piece, counted from 0. */
static off_t await_piece(unsigned piece)
{
    pthread_mutex_lock(&lock);
    while (disk.pieces <= piece)
        pthread_cond_wait(&changed, &lock);
    off_t bytes = disk.piece_bytes[piece];
    pthread_mutex_unlock(&lock);
    return bytes;
}

/* Lets the pieces go on. Returns how many there have been by the next sync. */
static unsigned release_until_sync(void)
{
    pthread_mutex_lock(&lock);
    disk.holds = false;
    pthread_cond_broadcast(&changed);
    for (unsigned syncs = disk.syncs; disk.syncs == syncs;)
        pthread_cond_wait(&changed, &lock);
    unsigned pieces = disk.pieces;
    pthread_mutex_unlock(&lock);
    return pieces;
}

static int setup(void **state)
{
    watch((struct disk){0});
    pace_log_written_us = UINT64_MAX; /* the harness applies changes without a Raft log */
    return harness_setup(state);
}

/* ---- Rests ---- */

/* So a slow disk adds only a bounded time to each piece. */
static void a_rest_follows_the_piece_up_to_a_limit(void **state)
{
    (void)state;
    uint64_t short_us = 0, long_us = 0;
    rested_us = &short_us;
    pace_rest(&pace_gentle, clock_mono_us() - 100);
    rested_us = &long_us;
    pace_rest(&pace_gentle, clock_mono_us() - GENTLE_MAX_REST_US);
    rested_us = NULL;
    assert_in_range(short_us, 100 * GENTLE_REST_FACTOR, GENTLE_MAX_REST_US);
    assert_int_equal(long_us, GENTLE_MAX_REST_US);
}

static bool rests(uint64_t since_us, uint64_t log_written_us)
{
    uint64_t us = 0;
    pace_log_written_us = log_written_us;
    rested_us = &us;
    pace_rest(&pace_steady, since_us);
    rested_us = NULL;
    return us > 0;
}

static void a_copy_rests_only_for_the_log(void **state)
{
    (void)state;
    uint64_t since_us = clock_mono_us() - 100;
    assert_true(rests(since_us, UINT64_MAX));
    assert_int_equal(pace_piece_bytes(&pace_steady), PACE_PIECE_BYTES);
    assert_true(rests(since_us, since_us - 2000));
    assert_false(rests(since_us, since_us - 50000));
    assert_false(rests(since_us, since_us - 1000000));
    assert_false(rests(since_us - 50000, 0)); /* a slow disk */
    assert_int_equal(pace_piece_bytes(&pace_steady), PACE_PIECE_BYTES);
    do { /* a fast one, unless this thread is preempted */
        since_us = clock_mono_us();
        assert_false(rests(since_us, 0));
    } while (clock_mono_us() >= since_us + 50000);
    assert_int_equal(pace_piece_bytes(&pace_steady), PACE_LARGE_PIECE_BYTES);
    assert_int_equal(pace_piece_bytes(&pace_gentle), GENTLE_PIECE_BYTES);
}

/* ---- The Raft log's next segment ---- */

static uint64_t durable_id;

static void on_durable(void *ctx, uint64_t id)
{
    (void)ctx;
    pthread_mutex_lock(&lock);
    durable_id = id;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}

static void append(struct raft_log *log, uint64_t index, uint32_t bytes)
{
    static const char zeroes[MIB];
    struct raft_entry entry = {index, 1, RAFT_ENTRY_COMMAND, buf_copy(zeroes, bytes)};
    raft_log_submit(log, &(struct raft_log_write){.id = index, .count = 1, .entries = &entry});
    buf_unref(entry.payload);
    pthread_mutex_lock(&lock);
    while (durable_id != index)
        pthread_cond_wait(&changed, &lock);
    pthread_mutex_unlock(&lock);
}

static void zeroing_hurries_once_the_segment_is_half_used(void **state)
{
    (void)state;
    char dir[PATH_BYTES], why[RAFT_LOG_WHY_BYTES];
    struct raft_log *log;
    struct raft_log_recovered recovered;
    snprintf(dir, sizeof(dir), "%s/log", top);
    const struct raft_log_options options = {
        .dir = dir, .create = true, .segment_bytes = MIB, .on_durable = on_durable};
    watch((struct disk){.name = "/spare.new", .holds = true});
    assert_int_equal(raft_log_open(&options, &log, &recovered, why), 0);
    for (uint64_t index = 1; index <= 10; index++) /* after large batches nothing is zeroed */
        append(log, index, 32 * KIB);
    assert_in_range(pace_log_written_us, 1, clock_mono_us());
    assert_int_equal(await_piece(0), GENTLE_PIECE_BYTES);
    append(log, 11, MIB / 3);
    assert_int_equal(release_until_sync(), 2);
    assert_int_equal(await_piece(1), MIB - GENTLE_PIECE_BYTES);
    raft_log_close(log);
}

/* Its own sync would succeed, since the error has been reported to its descriptor. */
static void a_segment_whose_write_back_fails_is_discarded(void **state)
{
    (void)state;
    watch((struct disk){.name = "/spare.new", .fails = true});
    assert_int_equal(segment_make(top, SEGMENT_SPARE, MIB, NULL, NULL), -EIO);
    assert_false(segment_is_made(top, SEGMENT_SPARE, MIB));
    assert_false(segment_is_made(top, SEGMENT_SPARE ".new", MIB));
}

/* ---- Checkpoints of the store ---- */

static void write_pages(unsigned pages)
{
    static const char piece[512 * KIB] = "piece";
    assert_int_equal(do_put(STORE_ROOT_INO, "file", ""), 0);
    uint64_t ino = result.attr.ino;
    for (uint64_t at = 0; at < (uint64_t)pages * VFS_PAGE_BYTES; at += sizeof(piece))
        assert_int_equal(do_write(ino, at, piece, sizeof(piece), 0), 0);
}

static void a_checkpoint_speeds_up_if_changes_keep_coming(void **state)
{
    (void)state;
    watch((struct disk){.name = "/store.db-wal", .holds = true});
    write_pages(CHECKPOINT_PAGES);
    assert_int_equal(await_piece(0), GENTLE_PIECE_BYTES);
    write_pages(CHECKPOINT_PAGES / 4);
    release_until_sync();
    assert_int_equal(await_piece(1), PACE_PIECE_BYTES);
}

/* They add almost nothing to the WAL, but the Raft log keeps them until they are durable. */
static void refused_commands_cause_a_checkpoint(void **state)
{
    (void)state;
    static const char piece[512 * KIB] = "piece";
    watch((struct disk){.name = "/store.db-wal", .holds = true});
    for (unsigned bytes = 0; bytes < CHECKPOINT_ENTRY_BYTES; bytes += sizeof(piece))
        assert_int_not_equal(do_write(12345, 0, piece, sizeof(piece), 0), 0);
    assert_int_equal(await_piece(0), GENTLE_PIECE_BYTES);
    release_until_sync();
}

static off_t wal_pages(void)
{
    char path[PATH_BYTES];
    struct stat st;
    snprintf(path, sizeof(path), "%s/store.db-wal", top);
    assert_int_equal(stat(path, &st), 0);
    return st.st_size / WAL_FRAME_BYTES;
}

static void *write_over_half_the_limit(void *is_done)
{
    write_pages(CHECKPOINT_MAX_PAGES * 17 / 32);
    *(atomic_bool *)is_done = true;
    return NULL;
}

/* The disk takes one piece at a time: the writer ends long before the first checkpoint does. */
static void a_writer_proceeds_in_step_with_a_slow_checkpoint(void **state)
{
    (void)state;
    pthread_t writer;
    atomic_bool is_done = false;
    uint64_t durable = store_durable_index(store);
    watch((struct disk){.name = "/store.db-wal", .holds = true});
    pthread_create(&writer, NULL, write_over_half_the_limit, &is_done);
    await_piece(0);
    while (wal_pages() < CHECKPOINT_MAX_PAGES / 2)
        clock_sleep_us(1000);
    clock_sleep_us(100 * 1000); /* a writer that is not throttled would go on */
    assert_false(is_done);
    assert_in_range(wal_pages(), CHECKPOINT_MAX_PAGES / 2, CHECKPOINT_MAX_PAGES / 2 + 256);
    pthread_mutex_lock(&lock);
    disk.free_pieces = 16; /* 30 MiB */
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
    pthread_join(writer, NULL);
    assert_int_equal(store_durable_index(store), durable);
    release_until_sync();
}

/* In a process of its own, whose checkpoint must not get as far as a durable index. */
static void a_failed_write_back_of_the_wal_ends_the_process(void **state)
{
    (void)state;
    int status;
    store_close(store);
    store = NULL;
    pid_t child = fork();
    if (child == 0) {
        struct store_options options;
        char why[STORE_WHY_BYTES];
        harness_open_options(&options, top, false);
        if (store_open(&options, &store, why) != 0)
            _exit(2);
        watch((struct disk){.name = "/store.db-wal", .fails = true});
        write_pages(CHECKPOINT_PAGES);
        await_piece(0);
        store_sync(store);
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 1);
}

static int remove_top(void **state)
{
    (void)state;
    harness_remove_top();
    return 0;
}

/* ---- Checkpoints of the history ---- */

enum { HISTORY_BYTES = 8 * MIB, HISTORY_WAL_BYTES = HISTORY_BYTES / 16 };

static uint64_t recorded_index;

static void record(struct recorder *recorder, uint32_t bytes)
{
    static const char value[MIB] = "value";
    struct array records = {0};
    uint64_t index = ++recorded_index;
    const struct record_version after = {
        .ino = 2, .revision = index, .size_bytes = bytes, .mode = S_IFREG, .data_bytes = bytes};
    const struct record_head head = {
        .first = index, .index = index, .count = 1, .kind = RECORD_WRITE, .after = after};
    record_append(&records, &(struct record){.head = head, .path = "/key", .after.data = value});
    recorder_add(recorder, index, index, records.data, records.bytes);
    array_free(&records);
}

/* Its first checkpoint has begun, and is held up. */
static struct recorder *open_recorder(bool fails)
{
    const struct recorder_options options = {store, top, INCARNATION, HISTORY_BYTES};
    struct recorder *recorder = recorder_open(&options);
    struct array text = {0};
    recorded_index = store_applied_index(store);
    assert_int_equal(
        recorder_read(recorder, &(struct history_query){.kind = HISTORY_LOG, .lines = 1}, &text),
        0); /* by now the flush of the start is over */
    array_free(&text);
    watch((struct disk){.name = "/" ARCHIVE_FILE "-wal", .holds = true, .fails = fails});
    record(recorder, HISTORY_WAL_BYTES);
    assert_int_equal(await_piece(0), GENTLE_PIECE_BYTES);
    return recorder;
}

static void the_history_is_gentle_while_nothing_waits(void **state)
{
    (void)state;
    struct recorder *recorder = open_recorder(false);
    assert_true(release_until_sync() >= HISTORY_WAL_BYTES / GENTLE_PIECE_BYTES);
    recorder_close(recorder, RECORDER_STOP_US);
}

static void the_history_hurries_once_its_queue_is_long(void **state)
{
    (void)state;
    struct recorder *recorder = open_recorder(false);
    record(recorder, MIB);
    assert_int_equal(release_until_sync(), 1);
    recorder_close(recorder, RECORDER_STOP_US);
}

static void a_history_whose_checkpoint_fails_is_discarded(void **state)
{
    (void)state;
    struct recorder *recorder = open_recorder(true);
    struct array text = {0};
    release_until_sync();
    assert_int_equal(
        recorder_read(recorder, &(struct history_query){.kind = HISTORY_LOG, .lines = 1}, &text),
        -ENOMEDIUM);
    array_free(&text);
    recorder_close(recorder, RECORDER_STOP_US);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, harness_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_copy_rests_only_for_the_log),
        cmocka_unit_test(a_rest_follows_the_piece_up_to_a_limit),
        cmocka_unit_test_setup_teardown(a_failed_write_back_of_the_wal_ends_the_process, setup,
                                        remove_top),
        TEST(zeroing_hurries_once_the_segment_is_half_used),
        TEST(a_segment_whose_write_back_fails_is_discarded),
        TEST(a_checkpoint_speeds_up_if_changes_keep_coming),
        TEST(refused_commands_cause_a_checkpoint),
        TEST(a_writer_proceeds_in_step_with_a_slow_checkpoint),
        TEST(the_history_is_gentle_while_nothing_waits),
        TEST(the_history_hurries_once_its_queue_is_long),
        TEST(a_history_whose_checkpoint_fails_is_discarded),
    };
    return cmocka_run_group_tests_name("gentle", tests, NULL, NULL);
}
