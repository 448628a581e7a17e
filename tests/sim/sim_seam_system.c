/* SPDX-License-Identifier: MIT */
/*
 * sim_seam_system.c - libuv, the clock and the operator's log for the driver of a simulated node.
 *
 * The driver has one timer and one async handle. Their callbacks are kept where libuv keeps them.
 */
#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/report.h"
#include "sim_node.h"

/* ---- The clock (ld --wrap) ---- */

int __wrap_clock_gettime(clockid_t clock, struct timespec *out);

int __wrap_clock_gettime(clockid_t clock, struct timespec *out)
{
    (void)clock;
    out->tv_sec = (time_t)(sim_running->now_us / 1000000);
    out->tv_nsec = (long)(sim_running->now_us % 1000000 * 1000);
    return 0;
}

/* ---- libuv ---- */

int uv_timer_init(uv_loop_t *loop, uv_timer_t *handle)
{
    (void)loop;
    assert(!sim_running->loop.timer);
    sim_running->loop.timer = handle;
    return 0;
}

int uv_timer_start(uv_timer_t *handle, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
    assert(repeat == 0);
    handle->timer_cb = cb;
    sim_running->loop.timer_at_us = sim_running->now_us + timeout * 1000;
    return 0;
}

int uv_timer_stop(uv_timer_t *handle)
{
    (void)handle;
    sim_running->loop.timer_at_us = UINT64_MAX;
    return 0;
}

void sim_node_fire_timer(struct sim_node *n)
{
    n->loop.timer_at_us = UINT64_MAX;
    n->loop.timer->timer_cb(n->loop.timer);
}

int uv_async_init(uv_loop_t *loop, uv_async_t *async, uv_async_cb async_cb)
{
    (void)loop;
    assert(!sim_running->loop.async);
    async->async_cb = async_cb;
    sim_running->loop.async = async;
    return 0;
}

int uv_async_send(uv_async_t *async)
{
    (void)async;
    sim_running->loop.woken = true;
    return 0;
}

bool sim_node_poll(struct sim_node *n)
{
    if (!n->loop.woken)
        return false;
    n->loop.woken = false;
    n->loop.async->async_cb(n->loop.async);
    return true;
}

void uv_close(uv_handle_t *handle, uv_close_cb close_cb)
{
    struct sim_loop *loop = &sim_running->loop;
    assert(loop->closing_count < SIM_LOOP_HANDLES);
    handle->close_cb = close_cb;
    loop->closing[loop->closing_count++] = handle;
}

void sim_loop_finish_closing(struct sim_loop *loop)
{
    while (loop->closing_count > 0) {
        uv_handle_t *handle = loop->closing[--loop->closing_count];
        handle->close_cb(handle);
    }
}

/* ---- base/report.h ---- */

bool report_debugging(void)
{
    return sim_running->hooks->reported != NULL;
}

bool report_is_due(uint64_t *reported_us)
{
    *reported_us = sim_running->now_us;
    return true;
}

void report_info(const char *format, ...)
{
    const struct sim_hooks *hooks = sim_running->hooks;
    char line[RAFT_DRIVER_WHY_BYTES];
    if (!hooks->reported)
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    hooks->reported(hooks->ctx, line);
}

void report_debug(const char *format, ...) __attribute__((alias("report_info")));
void report_warn(const char *format, ...) __attribute__((alias("report_info")));
void report_error(const char *format, ...) __attribute__((alias("report_info")));

/* Ends as a failed assertion does, so that it comes with its seed. */
void report_fatal(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs("Assertion of the driver: ", stderr);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
    abort();
}
