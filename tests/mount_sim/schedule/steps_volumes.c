/* SPDX-License-Identifier: MIT */
/* steps_volumes.c - the steps that matter in buffered volumes, and those of their operator. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "kernel/path_walk.h"
#include "kernel/system_calls.h"
#include "machine/clock.h"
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
    struct call *call = actor_begin_on_path(actor, CALL_OTHER_CHANGE, "set-volume", a[0].text);
    call->data = a[1].text;
    call->data_bytes = a[1].bytes;
    const int status = sys_stat(actor->task, a[0].text, &st);
    if (status < 0)
        return actor_end(actor, status);
    snprintf(line, sizeof(line), "set %ju %s\n", (uintmax_t)st.st_ino, a[1].text);
    return actor_end(actor, write_request(actor->task, line));
}

static int64_t step_statfs(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_OTHER_READ, "statfs", a[0].text);
    return actor_end(actor, sys_statfs(actor->task, a[0].text));
}

/* The request with which open_by_handle_at(2) begins, if the kernel does not know the inode. */
static int64_t step_find_handle(struct actor *actor, const struct argument *a)
{
    struct fuse_entry_out entry;
    struct dentry *root;
    uint64_t ino = 0;
    list_for_each_entry (const struct open_record, file, &history.files, link)
        if (strcmp(file->open->path, actor_path(actor, a[0].text)) == 0)
            ino = file->ino;
    if (!ino || path_walk_resolve(actor->task, "/", 0, &root) < 0)
        return -EBADF;
    actor_begin_on_path(actor, CALL_OTHER_READ, "find-handle", a[0].text);
    struct kernel_request *r = kernel_request_new(root->mount, FUSE_LOOKUP, ino);
    kernel_request_add_name(r, ".");
    const int status = kernel_request_call(actor->task, r, &entry, sizeof(entry));
    if (status == 0)
        kernel_request_forget(root->mount, entry.nodeid, 1);
    dentry_put(root);
    return actor_end(actor, status);
}

static int64_t step_mtime_ahead(struct actor *actor, const struct argument *a)
{
    struct stat st;
    actor_begin_on_path(actor, CALL_OTHER_READ, "mtime", a[0].text);
    const int status = sys_stat(actor->task, a[0].text, &st);
    if (status < 0)
        return actor_end(actor, status);
    return actor_end(actor, clock_us_at(CLOCK_REALTIME, &st.st_mtim) > clock_us + SECOND);
}

const struct step_type volume_steps[] = {
    {"sync DIRECTORY: open, fsync and close", step_sync, .arguments = {ARGUMENT_PATH}},
    {"set-volume PATH SETTINGS: as in .raft/volumes", step_set_volume,
     .arguments = {ARGUMENT_PATH, ARGUMENT_TEXT}},
    {"statfs PATH", step_statfs, .arguments = {ARGUMENT_PATH}},
    {"find-handle PATH: of the file that any node has last opened there", step_find_handle,
     .arguments = {ARGUMENT_PATH}},
    {"mtime-is-ahead PATH: gives 1 if it is in the future", step_mtime_ahead,
     .arguments = {ARGUMENT_PATH}},
    {0},
};
