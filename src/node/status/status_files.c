/* SPDX-License-Identifier: MIT */
#include "node/status/status_files.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/report.h"
#include "fuse/request/op_stats.h"
#include "node/alarm.h"
#include "node/node_state.h"
#include "node/status/status_facts.h"
#include "node/status/status_state.h"

enum { EVERY_MS = 15 * 1000, CHECK_MS = 1000, SOON_MS = 500, METRICS_BYTES = 1024 * 1024 };

/* 0 or a negative errno. */
static int write_text(const char *path, const char *text)
{
    size_t bytes = strlen(text);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (fd < 0)
        return -errno;
    ssize_t n = write(fd, text, bytes);
    int status = n < 0 ? -errno : (size_t)n < bytes ? -ENOSPC : 0;
    if (status == 0 && fchmod(fd, 0644) < 0) /* whatever the umask is */
        status = -errno;
    close(fd);
    return status;
}

static int replace(const struct node *n, const char *name, const char *text)
{
    char path[NODE_PATH_BYTES], temporary[NODE_PATH_BYTES + 4];
    node_path(n, name, path);
    snprintf(temporary, sizeof(temporary), "%s.new", path);
    int status = write_text(temporary, text);
    if (status == 0 && rename(temporary, path) < 0)
        status = -errno;
    if (status < 0)
        unlink(temporary);
    return status;
}

static int make_directory(const struct node *n)
{
    char path[NODE_PATH_BYTES];
    node_path(n, ".raft", path);
    if (mkdir(path, 0755) < 0)
        return errno == EEXIST ? 0 : -errno;
    return chmod(path, 0755) < 0 ? -errno : 0;
}

static void write_files(uv_work_t *work)
{
    struct node *n = work->data;
    struct status_files *f = &n->status->files;
    f->failure = make_directory(n);
    if (f->failure == 0)
        f->failure = replace(n, ".raft/metrics", f->metrics);
    if (f->failure == 0)
        f->failure = replace(n, ".status", f->status);
}

static void on_written(uv_work_t *work, int status)
{
    (void)status;
    struct node *n = work->data;
    struct status_files *f = &n->status->files;
    f->writes = false;
    memory_free(f->status);
    memory_free(f->metrics);
    if (f->failure < 0 && report_is_due(&f->reported_us))
        report_warn("%s/.status cannot be written: %s", n->dir.path, strerror(-f->failure));
}

static void make_texts(struct node *n)
{
    static const struct op_stats no_mount;
    struct status_files *f = &n->status->files;
    assert(!f->writes);
    f->status = memory_alloc(BACKEND_STATUS_BYTES);
    f->metrics = memory_alloc(METRICS_BYTES);
    status_facts_status(n, f->status, BACKEND_STATUS_BYTES);
    status_facts_metrics(n, &no_mount, f->metrics, METRICS_BYTES);
    f->writes = true;
    f->work.data = n;
}

/* Changes with the keys and with the health, but not with the durations that this counts. */
static uint32_t gist_of(struct node *n)
{
    return (uint32_t)keyring_version(n->options->keyring) ^ health_watch_check(n);
}

static void on_timer(uv_timer_t *timer)
{
    struct node *n = timer->data;
    struct status_files *f = &n->status->files;
    alarm_within(timer, on_timer, CHECK_MS);
    if (f->writes || n->phase == NODE_CLOSING)
        return;
    uint32_t gist = gist_of(n);
    if (gist == f->gist && uv_now(&n->loop) < f->due_ms)
        return;
    f->gist = gist;
    f->due_ms = uv_now(&n->loop) + EVERY_MS;
    make_texts(n);
    uv_queue_work(&n->loop, &f->work, write_files, on_written);
}

void status_files_start(struct node *n)
{
    struct status_files *f = &n->status->files;
    int status = make_directory(n);
    if (status == 0)
        status = status_guard_start(&f->guard, n->dir.path, n->options->name);
    if (status < 0)
        report_warn("cannot start the status guard (/bin/sh): %s. If this daemon is killed, "
                    "%s/.status will not say so",
                    strerror(-status), n->dir.path);
    make_texts(n);
    write_files(&f->work);
    on_written(&f->work, 0);
    /* By then it may know why it cannot join. */
    alarm_within(&f->timer, on_timer, SOON_MS);
}

void status_files_pump(struct node *n)
{
    if (n->options->mountpoint || !n->status_outdated)
        return;
    n->status_outdated = false;
    n->status->files.due_ms = 0;
    alarm_within(&n->status->files.timer, on_timer, SOON_MS);
}

void status_files_stop(struct node *n, bool restarts)
{
    static const char *const names[] = {".status", ".raft/metrics", ".raft"};
    status_guard_stop(&n->status->files.guard);
    for (size_t i = 0; !restarts && i < sizeof(names) / sizeof(names[0]); i++) {
        char path[NODE_PATH_BYTES];
        node_path(n, names[i], path);
        remove(path);
    }
}
