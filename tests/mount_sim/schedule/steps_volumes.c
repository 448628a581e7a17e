/* SPDX-License-Identifier: MIT */
/* steps_volumes.c - the steps that matter in buffered volumes, and those of their operator. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cluster/cluster.h"
#include "fuse/mount.h"
#include "kernel/system_calls.h"
#include "schedule/actor.h"

enum { LINE_BYTES = 512 };

/* As sync(1). */
static int64_t step_sync(struct actor *actor, const struct argument *a)
{
    int64_t result = actor_open(actor, ACTOR_SPARE_SLOT, a[0].text, O_RDONLY | O_DIRECTORY);
    if (result < 0 || task_is_killed(actor->task))
        return result;
    actor_begin_on_slot(actor, CALL_FSYNC, "fsync", ACTOR_SPARE_SLOT);
    result = actor_end(actor, sys_fsync(actor->task, actor_fd(actor, ACTOR_SPARE_SLOT)));
    if (!task_is_killed(actor->task))
        actor_close(actor, ACTOR_SPARE_SLOT);
    return result;
}

static int64_t write_request(struct task *task, const char *line)
{
    const int fd = sys_open(task, "/.raft/volumes", O_RDWR, 0);
    if (fd < 0)
        return fd;
    const ssize_t written = sys_write(task, fd, line, strlen(line));
    sys_close(task, fd);
    return written < 0 ? written : 0;
}

/* One call, so that the oracle of files does not see its parts. */
static int64_t step_set_volume(struct actor *actor, const struct argument *a)
{
    struct stat st;
    char line[LINE_BYTES];
    actor_begin_on_path(actor, CALL_OTHER_CHANGE, "set-volume", a[0].text);
    const int status = sys_stat(actor->task, a[0].text, &st);
    if (status < 0)
        return actor_end(actor, status);
    snprintf(line, sizeof(line), "set %ju %s\n", (uintmax_t)st.st_ino, a[1].text);
    return actor_end(actor, write_request(actor->task, line));
}

/* It makes no call, since the simulated .status is empty. */
static int64_t step_health(struct actor *actor, const struct argument *a)
{
    char line[LINE_BYTES] = "";
    struct text text = {line, sizeof(line), 0};
    const bool has_losses = mount_describe_losses(cluster_mount(actor->task->node), &text);
    return has_losses && strstr(line, a[0].text);
}

const struct step_type volume_steps[] = {
    {"sync DIRECTORY: open, fsync and close", step_sync, .arguments = {ARGUMENT_PATH}},
    {"set-volume PATH SETTINGS: as in .raft/volumes", step_set_volume,
     .arguments = {ARGUMENT_PATH, ARGUMENT_TEXT}},
    {"health-has TEXT: gives 1 if health: tells of a loss, with that text", step_health,
     .arguments = {ARGUMENT_TEXT}},
    {0},
};
