/* SPDX-License-Identifier: MIT */
#include "fuse/caller/system_call.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/memory.h"
#include "fuse/caller/inquiry.h"
#include "fuse/caller/proc.h"
#include "fuse/caller/process.h"

enum {
    LINE_BYTES = 256,
    ARGUMENTS = 6,
    /* A thread that has just sent a request is still running: it gets 1.6 s to go to sleep. */
    FIRST_PAUSE_US = 50,
    LAST_PAUSE_US = 50 * 1000,
    TRIES = 40,
    RUNNABLE_PAUSE_US = 2000,
    RUNNABLE_TRIES = 1000,
    STAT_BYTES = 1024,
    STAT_USER_FIELD = 14,
};

struct call_inquiry {
    struct inquiry inquiry;
    pid_t thread;
    system_call_fn *done;
    void *ctx;
    struct system_call call;
};

static bool is_ftruncate(long number)
{
#ifdef SYS_ftruncate64
    if (number == SYS_ftruncate64)
        return true;
#endif
    return number == SYS_ftruncate;
}

static bool is_close(long number)
{
#ifdef SYS_dup2
    if (number == SYS_dup2)
        return true;
#endif
    return number == SYS_close || number == SYS_close_range || number == SYS_dup3;
}

static bool is_read(long number)
{
    return number == SYS_read || number == SYS_readv || number == SYS_pread64 ||
           number == SYS_preadv || number == SYS_preadv2;
}

static bool is_write(long number)
{
    return number == SYS_write || number == SYS_writev || number == SYS_pwrite64 ||
           number == SYS_pwritev || number == SYS_pwritev2;
}

static bool is_copy(long number)
{
    return number == SYS_sendfile || number == SYS_splice || number == SYS_copy_file_range;
}

static enum system_call_transfer transfer_of(long number)
{
    if (is_read(number) || is_write(number))
        return TRANSFER_DESCRIPTOR;
    bool loads = number == SYS_execve || number == SYS_execveat || number == SYS_finit_module;
    return is_copy(number) || loads ? TRANSFER_UNKNOWN : TRANSFER_NONE;
}

/* The call's number and arguments, or -1 outside of one; then the stack pointer. */
static struct system_call parse(const char *line)
{
    char *at;
    unsigned long long arguments[ARGUMENTS] = {0};
    long number = strtol(line, &at, 10);
    for (int i = 0; number >= 0 && i < ARGUMENTS; i++)
        arguments[i] = strtoull(at, &at, 16);
    unsigned long long stack = strtoull(at, NULL, 16);
    bool has_other_numbers = sizeof(long) > sizeof(uint32_t) && stack <= UINT32_MAX;
    struct system_call call = {.locks_open_file = arguments[1] == F_OFD_SETLKW};
    if (stack == 0) /* an io_uring's worker shows the call that started it */
        call.kind = SYSTEM_CALL_UNKNOWN;
    else if (number < 0)
        call.kind = SYSTEM_CALL_NONE;
    else if (!has_other_numbers)
        call.kind = is_ftruncate(number) ? SYSTEM_CALL_FTRUNCATE : SYSTEM_CALL_OTHER;
    call.writes = call.kind == SYSTEM_CALL_OTHER && (is_write(number) || is_copy(number));
    call.may_close = call.kind == SYSTEM_CALL_UNKNOWN || is_close(number);
    call.is_worker = line[0] && stack == 0;
    if (call.kind == SYSTEM_CALL_OTHER || call.kind == SYSTEM_CALL_FTRUNCATE)
        call.transfer = transfer_of(number);
    call.descriptor = (int)arguments[0];
    return call;
}

struct system_call system_call_read(pid_t thread)
{
    char line[LINE_BYTES];
    useconds_t pause_us = FIRST_PAUSE_US;
    for (int i = 0; i < TRIES; i++) {
        if (process_phase(thread) == PROCESS_EXECUTES)
            return (struct system_call){.kind = SYSTEM_CALL_OTHER};
        if (!proc_read(thread, "syscall", line, sizeof(line)) || line[0] != 'r')
            return parse(line);
        usleep(pause_us);
        pause_us = pause_us < LAST_PAUSE_US ? 2 * pause_us : pause_us;
    }
    return (struct system_call){.kind = SYSTEM_CALL_UNKNOWN};
}

/* The thread's state, or 0 if it has exited. Its name, the second field, may hold anything. */
static char read_state(pid_t thread, uint64_t *user_ticks)
{
    char name[PROC_PATH_BYTES], text[STAT_BYTES];
    snprintf(name, sizeof(name), "task/%d/stat", thread);
    proc_read(thread, name, text, sizeof(text));
    const char *end = strrchr(text, ')'), *at = end;
    for (int field = 2; at && field < STAT_USER_FIELD; field++)
        at = strchr(at + 1, ' ');
    *user_ticks = at ? strtoull(at, NULL, 10) : 0;
    return (char)(at ? end[2] : 0);
}

/*
 * A wait for the daemon's answer is interruptible. A runnable thread shows no call, so it may be in
 * close(2) until it sleeps or has run user code for a whole tick.
 */
static bool is_held_in_close(pid_t thread)
{
    uint64_t first, ticks;
    char state = read_state(thread, &first);
    for (int i = 0; state == 'R' && i < RUNNABLE_TRIES; i++) {
        usleep(RUNNABLE_PAUSE_US);
        state = read_state(thread, &ticks);
        if (ticks > first + 1)
            return false;
    }
    return state == 'R' || (state == 'D' && system_call_read(thread).may_close);
}

bool system_call_delays_flush(pid_t process)
{
    struct proc_listing threads;
    if (!proc_listing_open(&threads, proc_open(process, "task", O_RDONLY | O_DIRECTORY)))
        return false;
    pid_t thread;
    do
        thread = proc_listing_next(&threads);
    while (thread > 0 && !is_held_in_close(thread));
    proc_listing_close(&threads);
    return thread > 0;
}

static void ask(struct inquiry *inquiry)
{
    struct call_inquiry *q = (struct call_inquiry *)inquiry;
    q->call = system_call_read(q->thread);
}

static void answered(struct inquiry *inquiry, bool known)
{
    const struct call_inquiry *q = (struct call_inquiry *)inquiry;
    q->done(q->ctx, known ? q->call : (struct system_call){.kind = SYSTEM_CALL_UNKNOWN});
}

void system_call_ask(struct inbox *inbox, uid_t user, pid_t thread, system_call_fn *done, void *ctx)
{
    struct call_inquiry *q = memory_alloc(sizeof(*q));
    *q = (struct call_inquiry){
        .inquiry = {.ask = ask, .answered = answered}, .thread = thread, .done = done, .ctx = ctx};
    inquiry_start(&q->inquiry, inbox, user);
}
