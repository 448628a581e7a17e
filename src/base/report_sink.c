/* SPDX-License-Identifier: MIT */
#include "base/report_sink.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/thread.h"

enum {
    QUEUE_BYTES = 64 * 1024,
    LINE_WAIT_US = 20 * 1000, /* far below a heartbeat */
    POLL_MS = 1000,
    FLUSH_US = 1000 * 1000,
};

/* In the queue, it is followed by its text. */
struct line {
    int priority;
    struct timespec time;
};

static char node_name[80];
static atomic_bool syslog_open;
static atomic_bool has_writer;
static atomic_uint_fast64_t dropped;
static atomic_uint_fast64_t unreported; /* of those */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t queued = PTHREAD_COND_INITIALIZER;
static pthread_cond_t written = PTHREAD_COND_INITIALIZER;

/* Under the lock, except that the writer reads the line at `head` without it. */
static struct {
    enum { QUEUE_FLOWING = 0, QUEUE_SLOW, QUEUE_FULL } state; /* it only rises, until drained */
    size_t head, tail;                                        /* both 0 once it has drained */
    uint64_t put_count, done_count;
    uint64_t progress_us; /* when the line at `head` got there */
    char bytes[QUEUE_BYTES + sizeof(struct line) + REPORT_TEXT_BYTES]; /* a fatal line fits, too */
} queue;

/* ---- Writing ---- */

/* systemd says which file its journal is; a child's standard error may be another one. */
static bool stderr_is_journal(void)
{
    const char *journal = getenv("JOURNAL_STREAM"); /* DEVICE:INODE */
    char own[64];
    struct stat stat;
    if (!journal || fstat(STDERR_FILENO, &stat) < 0)
        return false;
    snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t)stat.st_dev, (uintmax_t)stat.st_ino);
    return strcmp(journal, own) == 0;
}

/* RFC 3339 in UTC, so that the logs of several nodes can be merged with sort(1). */
static void format_time(struct timespec time, char *out, size_t out_bytes)
{
    struct tm utc;
    size_t n = strftime(out, out_bytes, "%Y-%m-%dT%H:%M:%S", gmtime_r(&time.tv_sec, &utc));
    snprintf(out + n, out_bytes - n, ".%03ldZ ", time.tv_nsec / 1000000);
}

static bool await_space(int timeout_ms)
{
    return poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, timeout_ms) != 0;
}

/* Another process may have made the description non-blocking. */
static bool write_all(const char *data, size_t bytes, int timeout_ms)
{
    while (bytes > 0) {
        ssize_t n = write(STDERR_FILENO, data, bytes);
        if (n < 0 && (errno == EINTR || (errno == EAGAIN && await_space(timeout_ms))))
            continue;
        if (n <= 0)
            return false;
        data += n;
        bytes -= (size_t)n;
    }
    return true;
}

/* One write(2) a line, so that lines of several nodes never mix. A timeout of -1 is none. */
static bool write_line(struct line line, const char *text, int timeout_ms)
{
    static const char *const levels[] = {[LOG_CRIT] = "fatal: ",
                                         [LOG_ERR] = "error: ",
                                         [LOG_WARNING] = "warning: ",
                                         [LOG_INFO] = "info: ",
                                         [LOG_DEBUG] = "debug: "};
    char out[REPORT_TEXT_BYTES + 160], mark[40];
    if (syslog_open)
        syslog(line.priority, "%s: %s%s", node_name, levels[line.priority], text);
    bool journal = stderr_is_journal();
    if (journal)
        snprintf(mark, sizeof(mark), "<%d>", line.priority);
    else
        format_time(line.time, mark, sizeof(mark));
    const char *level = journal && line.priority != LOG_WARNING ? "" : levels[line.priority];
    int n = snprintf(out, sizeof(out), "%sraftfs%s: %s%s\n", mark, node_name, level, text);
    return (timeout_ms < 0 || await_space(timeout_ms)) && write_all(out, (size_t)n, timeout_ms);
}

static struct line new_line(int priority)
{
    struct line line = {.priority = priority};
    clock_gettime(CLOCK_REALTIME, &line.time);
    return line;
}

void report_add_dropped(uint64_t lines)
{
    dropped += lines;
    unreported += lines;
}

/* Warns of `lines` that were taken from `unreported`, or puts them back. */
static void write_gap(uint64_t lines, int timeout_ms)
{
    char text[REPORT_TEXT_BYTES];
    if (lines == 0)
        return;
    snprintf(text, sizeof(text),
             "dropped %ju log lines because the log was blocked or failing: check the program or "
             "disk that receives it",
             (uintmax_t)lines);
    if (!write_line(new_line(LOG_WARNING), text, timeout_ms))
        unreported += lines;
}

static void write_directly(struct line line, const char *text)
{
    write_gap(atomic_exchange(&unreported, 0), 0);
    if (!write_line(line, text, unreported ? 0 : POLL_MS))
        report_add_dropped(1);
}

/* ---- The queue ---- */

/* Under the lock. False: the line was dropped. */
static bool enqueue(struct line line, const char *text)
{
    size_t text_bytes = strlen(text) + 1, end = queue.tail + sizeof(line) + text_bytes;
    if (end > QUEUE_BYTES)
        queue.state = QUEUE_FULL;
    if (queue.state == QUEUE_FULL && (line.priority != LOG_CRIT || end > sizeof(queue.bytes))) {
        report_add_dropped(1);
        return false;
    }
    if (queue.tail == 0)
        queue.progress_us = clock_mono_us();
    memcpy(queue.bytes + queue.tail, &line, sizeof(line));
    memcpy(queue.bytes + queue.tail + sizeof(line), text, text_bytes);
    queue.tail = end;
    queue.put_count++;
    pthread_cond_signal(&queued);
    return true;
}

/* Under the lock, given up meanwhile. False: the write failed. */
static bool write_head(void)
{
    struct line line;
    const char *text = queue.bytes + queue.head + sizeof(line);
    memcpy(&line, queue.bytes + queue.head, sizeof(line));
    pthread_mutex_unlock(&lock);
    bool ok = write_line(line, text, -1);
    pthread_mutex_lock(&lock);
    if (!ok)
        report_add_dropped(1);
    queue.head += sizeof(line) + strlen(text) + 1;
    queue.progress_us = clock_mono_us();
    return ok;
}

/* Under the lock, given up meanwhile. Lines that come in that time follow the warning. */
static void start_over(bool writable)
{
    queue.head = queue.tail = 0;
    queue.state = QUEUE_FLOWING;
    uint64_t lines = writable ? atomic_exchange(&unreported, 0) : 0;
    pthread_mutex_unlock(&lock);
    write_gap(lines, -1);
    pthread_mutex_lock(&lock);
}

static void *run_writer(void *arg)
{
    (void)arg;
    pthread_mutex_lock(&lock);
    for (;;) {
        while (queue.head == queue.tail)
            pthread_cond_wait(&queued, &lock);
        bool writable = write_head();
        if (queue.head == queue.tail)
            start_over(writable);
        queue.done_count++;
        pthread_cond_broadcast(&written);
    }
    return NULL;
}

/* Under the lock, given up meanwhile. Waits for all that is queued now; false: in vain. */
static bool await_written(uint64_t until_us)
{
    uint64_t count = queue.put_count;
    while (queue.done_count < count && thread_wait_until(&written, &lock, until_us))
        continue;
    return queue.done_count >= count;
}

void report_sink_put(int priority, const char *text)
{
    struct line line = new_line(priority);
    if (!has_writer) {
        write_directly(line, text);
        return;
    }
    pthread_mutex_lock(&lock);
    bool waits = enqueue(line, text) && queue.state == QUEUE_FLOWING && priority != LOG_DEBUG;
    if (waits && !await_written(clock_mono_us() + LINE_WAIT_US) && queue.tail > 0 &&
        queue.state == QUEUE_FLOWING)
        queue.state = QUEUE_SLOW;
    pthread_mutex_unlock(&lock);
}

uint64_t report_flush(void)
{
    if (!has_writer)
        return unreported;
    pthread_mutex_lock(&lock);
    await_written(queue.progress_us + FLUSH_US); /* a log that is stuck already gets no more time */
    uint64_t lines = unreported + queue.put_count - queue.done_count;
    pthread_mutex_unlock(&lock);
    return lines;
}

uint64_t report_dropped_lines(void)
{
    return dropped;
}

/* ---- Setting up ---- */

/* The child has no writer, and the parent's lines are not its own. */
static void after_fork(void)
{
    has_writer = false;
    dropped = unreported = 0;
    lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    queued = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
    written = (pthread_cond_t)PTHREAD_COND_INITIALIZER;
    queue.state = QUEUE_FLOWING;
    queue.head = queue.tail = 0;
    queue.put_count = queue.done_count = 0;
}

static void flush_at_exit(void)
{
    report_flush();
}

static void add_handlers(void)
{
    pthread_atfork(NULL, NULL, after_fork);
    atexit(flush_at_exit);
}

void report_start_writer(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    sigset_t all, before;
    if (has_writer)
        return;
    pthread_once(&once, add_handlers);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before); /* the process's signals are not for the writer */
    thread_start_detached("report", run_writer, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    has_writer = true;
}

void report_set_node(const char *name)
{
    snprintf(node_name, sizeof(node_name), " %s", name);
}

void report_to_syslog(void)
{
    report_flush();
    openlog("raftfs", LOG_PID, LOG_DAEMON);
    syslog_open = true;
}
