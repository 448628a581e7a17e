/* SPDX-License-Identifier: MIT */
/* steps_files.c - the steps on descriptors and content. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "kernel/system_calls.h"
#include "schedule/actor.h"

enum { CAT_BYTES = 4096, XATTR_BYTES = 256 };

/* ---- Descriptors ---- */

static int64_t step_open(struct actor *actor, const struct argument *a)
{
    return actor_open(actor, a[0].number, a[1].text, (int)a[2].number);
}

static int64_t step_close(struct actor *actor, const struct argument *a)
{
    return actor_close(actor, a[0].number);
}

static int64_t step_dup(struct actor *actor, const struct argument *a)
{
    const int fd = sys_dup(actor->task, actor_fd(actor, a[0].number));
    if (fd < 0)
        return fd;
    actor_fill_slot(actor, a[1].number, fd, actor->process->slots[a[0].number].file);
    return 0;
}

static int64_t step_seek(struct actor *actor, const struct argument *a)
{
    const int fd = actor_fd(actor, a[0].number);
    if (a[2].number != SEEK_END)
        return sys_lseek(actor->task, fd, a[1].number, (int)a[2].number);
    actor_begin_on_slot(actor, CALL_OTHER_READ, "lseek", a[0].number)->offset = a[1].number;
    return actor_end(actor, sys_lseek(actor->task, fd, a[1].number, SEEK_END));
}

/* ---- Content ---- */

static int64_t read_once(struct actor *actor, int64_t slot, int64_t bytes)
{
    const int fd = actor_fd(actor, slot);
    if (fd < 0)
        return -EBADF;
    struct call *call = actor_begin_on_slot(actor, CALL_READ, "read", slot);
    call->offset = task_file(actor->task, fd)->position;
    call->length = bytes;
    char *buffer = memory_alloc((size_t)bytes);
    const ssize_t result = sys_read(actor->task, fd, buffer, (size_t)bytes);
    actor_note_data(actor, buffer, result);
    memory_free(buffer);
    return actor_end(actor, result);
}

static int64_t read_to_end(struct actor *actor, int64_t slot, int64_t bytes, int64_t pause_us)
{
    int64_t result;
    actor->data.bytes = 0;
    while ((result = read_once(actor, slot, bytes)) > 0) {
        if (pause_us)
            sys_sleep(actor->task, (uint64_t)pause_us);
        if (task_is_killed(actor->task))
            return -EINTR;
    }
    return result < 0 ? result : (int64_t)actor->data.bytes;
}

static int64_t step_read(struct actor *actor, const struct argument *a)
{
    actor->data.bytes = 0;
    return read_once(actor, a[0].number, a[1].number);
}

static int64_t step_read_all(struct actor *actor, const struct argument *a)
{
    return read_to_end(actor, a[0].number, a[1].number ? a[1].number : CAT_BYTES, a[2].number);
}

/* `data` must last. */
static struct call *begin_write(struct actor *actor, int64_t slot, const char *data, size_t bytes)
{
    struct call *call = actor_begin_on_slot(actor, CALL_WRITE, "write", slot);
    const struct open_file *file = task_file(actor->task, actor_fd(actor, slot));
    call->offset = file->flags & O_APPEND ? -1 : file->position;
    call->length = (int64_t)bytes;
    call->data = data;
    call->data_bytes = bytes;
    return call;
}

static int64_t write_once(struct actor *actor, int64_t slot, const char *data, size_t bytes)
{
    begin_write(actor, slot, data, bytes);
    return actor_end(actor, sys_write(actor->task, actor_fd(actor, slot), data, bytes));
}

static int64_t step_write(struct actor *actor, const struct argument *a)
{
    return write_once(actor, a[0].number, a[1].text, a[1].bytes);
}

static int64_t step_write_dsync(struct actor *actor, const struct argument *a)
{
    const int fd = actor_fd(actor, a[0].number);
    begin_write(actor, a[0].number, a[1].text, a[1].bytes)->flags = O_DSYNC;
    return actor_end(actor, sys_write_dsync(actor->task, fd, a[1].text, a[1].bytes));
}

static int64_t step_fill(struct actor *actor, const struct argument *a)
{
    const size_t bytes = (size_t)a[1].number;
    return write_once(actor, a[0].number, memset(memory_alloc(bytes), 'x', bytes), bytes);
}

static int64_t step_write_data(struct actor *actor, const struct argument *a)
{
    struct array copy = {0};
    array_append(&copy, actor->data.data, actor->data.bytes);
    return copy.bytes ? write_once(actor, a[0].number, copy.data, copy.bytes) : 0;
}

/* The history has it as a write. No program sees its data, so its source must never change. */
static int64_t step_copy(struct actor *actor, const struct argument *a)
{
    const int from = actor_fd(actor, a[0].number);
    const int to = actor_fd(actor, a[1].number);
    const char *path = actor->process->slots[a[0].number].file->open->path;
    const struct initial_name *source = schedule_name(history.schedule, path);
    const size_t offset = (size_t)task_file(actor->task, from)->position;
    if (!source || offset >= source->content.bytes)
        return 0;
    struct call *call = actor_begin_on_slot(actor, CALL_WRITE, "copy", a[1].number);
    call->offset = task_file(actor->task, to)->position;
    call->data = source->content.text + offset;
    call->data_bytes = min_of((size_t)a[2].number, source->content.bytes - offset);
    call->length = (int64_t)call->data_bytes;
    ssize_t result = sys_copy_file_range(actor->task, from, to, call->data_bytes);
    if (result == -EOPNOTSUPP) { /* Linux then reads through its page cache, and writes */
        result = sys_write(actor->task, to, call->data, call->data_bytes);
        task_file(actor->task, from)->position += result > 0 ? result : 0;
    }
    return actor_end(actor, result);
}

static int64_t step_fallocate(struct actor *actor, const struct argument *a)
{
    actor_begin_on_slot(actor, CALL_ALLOCATE, "fallocate", a[0].number)->length = a[1].number;
    return actor_end(actor,
                     sys_fallocate(actor->task, actor_fd(actor, a[0].number), 0, a[1].number));
}

static int64_t step_ftruncate(struct actor *actor, const struct argument *a)
{
    actor_begin_on_slot(actor, CALL_TRUNCATE, "ftruncate", a[0].number)->length = a[1].number;
    return actor_end(actor, sys_ftruncate(actor->task, actor_fd(actor, a[0].number), a[1].number));
}

static int64_t step_truncate(struct actor *actor, const struct argument *a)
{
    actor_begin_on_path(actor, CALL_TRUNCATE, "truncate", a[0].text)->length = a[1].number;
    return actor_end(actor, sys_truncate(actor->task, a[0].text, a[1].number));
}

static int64_t step_fsync(struct actor *actor, const struct argument *a)
{
    actor_begin_on_slot(actor, CALL_FSYNC, "fsync", a[0].number);
    return actor_end(actor, sys_fsync(actor->task, actor_fd(actor, a[0].number)));
}

/* ---- Whole commands. The first error counts. ---- */

static int64_t close_spare(struct actor *actor, int64_t result)
{
    if (task_is_killed(actor->task))
        return -EINTR;
    const int64_t closed = actor_close(actor, ACTOR_SPARE_SLOT);
    return result < 0 || closed == 0 ? result : closed;
}

static int64_t step_cat(struct actor *actor, const struct argument *a)
{
    int64_t result = actor_open(actor, ACTOR_SPARE_SLOT, a[0].text, O_RDONLY);
    if (result < 0)
        return result;
    if (!task_is_killed(actor->task))
        result = read_to_end(actor, ACTOR_SPARE_SLOT, CAT_BYTES, 0);
    return close_spare(actor, result);
}

static int64_t put(struct actor *actor, const struct argument *a, int flag)
{
    int64_t result = actor_open(actor, ACTOR_SPARE_SLOT, a[0].text, O_WRONLY | O_CREAT | flag);
    if (result < 0)
        return result;
    if (!task_is_killed(actor->task))
        result = write_once(actor, ACTOR_SPARE_SLOT, a[1].text, a[1].bytes);
    return close_spare(actor, result);
}

static int64_t step_put(struct actor *actor, const struct argument *a)
{
    return put(actor, a, O_TRUNC);
}

static int64_t step_append(struct actor *actor, const struct argument *a)
{
    return put(actor, a, O_APPEND);
}

/* ---- Attributes ---- */

static int64_t end_stat(struct actor *actor, int status, const struct stat *st)
{
    if (status < 0)
        return actor_end(actor, status);
    actor->call->mode = st->st_mode;
    actor->call->links = st->st_nlink;
    return actor_end(actor, st->st_size);
}

static int64_t step_stat(struct actor *actor, const struct argument *a)
{
    struct stat st;
    actor_begin_on_path(actor, CALL_STAT, "stat", a[0].text);
    return end_stat(actor, sys_stat(actor->task, a[0].text, &st), &st);
}

static int64_t step_fstat(struct actor *actor, const struct argument *a)
{
    struct stat st;
    actor_begin_on_slot(actor, CALL_STAT, "fstat", a[0].number);
    return end_stat(actor, sys_fstat(actor->task, actor_fd(actor, a[0].number), &st), &st);
}

static int64_t step_fgetxattr(struct actor *actor, const struct argument *a)
{
    char value[XATTR_BYTES];
    actor->data.bytes = 0;
    actor_begin_on_slot(actor, CALL_OTHER_READ, "fgetxattr", a[0].number)->attribute = a[1].text;
    const ssize_t result =
        sys_fgetxattr(actor->task, actor_fd(actor, a[0].number), a[1].text, value, sizeof(value));
    actor_note_data(actor, value, result);
    return actor_end(actor, result);
}

const struct step_type file_steps[] = {
    {"open FD PATH FLAGS", step_open,
     .arguments = {ARGUMENT_NEW_FD, ARGUMENT_PATH, ARGUMENT_CONSTANTS}},
    {"close FD", step_close, .arguments = {ARGUMENT_FD}},
    {"dup FD NEW_FD", step_dup, .arguments = {ARGUMENT_FD, ARGUMENT_NEW_FD}},
    {"seek FD OFFSET [WHENCE]", step_seek,
     .arguments = {ARGUMENT_FD, ARGUMENT_NUMBER, ARGUMENT_CONSTANTS}, .optional_from = 2},
    {"read FD BYTES", step_read, .arguments = {ARGUMENT_FD, ARGUMENT_COUNT}},
    {"read-all FD [BYTES [PAUSE]]: reads until the end of the file", step_read_all,
     .arguments = {ARGUMENT_FD, ARGUMENT_COUNT, ARGUMENT_DURATION}, .optional_from = 1},
    {"write FD DATA", step_write, .arguments = {ARGUMENT_FD, ARGUMENT_TEXT}},
    {"write-dsync FD DATA: with RWF_DSYNC", step_write_dsync,
     .arguments = {ARGUMENT_FD, ARGUMENT_TEXT}},
    {"fill FD BYTES: writes so many", step_fill, .arguments = {ARGUMENT_FD, ARGUMENT_COUNT}},
    {"write-data FD: writes what the program has read last", step_write_data,
     .arguments = {ARGUMENT_FD}},
    {"copy FROM_FD TO_FD BYTES: copy_file_range, from an initial file that never changes",
     step_copy, .arguments = {ARGUMENT_FD, ARGUMENT_FD, ARGUMENT_COUNT}},
    {"fallocate FD SIZE", step_fallocate, .arguments = {ARGUMENT_FD, ARGUMENT_COUNT}},
    {"ftruncate FD SIZE", step_ftruncate, .arguments = {ARGUMENT_FD, ARGUMENT_NUMBER}},
    {"truncate PATH SIZE", step_truncate, .arguments = {ARGUMENT_PATH, ARGUMENT_NUMBER}},
    {"fsync FD", step_fsync, .arguments = {ARGUMENT_FD}},
    {"cat PATH: open, read-all and close", step_cat, .arguments = {ARGUMENT_PATH}},
    {"put PATH DATA: open with O_TRUNC, write and close", step_put,
     .arguments = {ARGUMENT_PATH, ARGUMENT_TEXT}},
    {"append PATH DATA: the same with O_APPEND", step_append,
     .arguments = {ARGUMENT_PATH, ARGUMENT_TEXT}},
    {"stat PATH: gives the size", step_stat, .arguments = {ARGUMENT_PATH}},
    {"fstat FD: gives the size", step_fstat, .arguments = {ARGUMENT_FD}},
    {"fgetxattr FD NAME", step_fgetxattr, .arguments = {ARGUMENT_FD, ARGUMENT_TEXT}},
    {0},
};
