/* SPDX-License-Identifier: MIT */
/* actor.c - writes the history. */
#include "schedule/actor.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "fuse/nodeid.h"
#include "kernel/inodes.h"
#include "kernel/kernel.h"
#include "kernel/system_calls.h"
#include "machine/fiber.h"
#include "schedule/outcome.h"

enum { FILE_MODE = 0666 };

struct list actors;

/* ---- Requests ---- */

static struct call *call_of(const struct task *task)
{
    list_for_each_entry (const struct actor, actor, &actors, link)
        if (actor->task == task)
            return actor->call;
    return NULL;
}

static bool has_sent(const struct call *call, uint32_t opcode)
{
    list_for_each_entry (const struct call_request, request, &call->requests, link)
        if (request->opcode == opcode)
            return true;
    return false;
}

/* Another process may have moved a shared offset while the call waited for it. */
static void note_offset(struct call *call, const struct fuse_in_header *in)
{
    static_assert(offsetof(struct fuse_read_in, offset) == offsetof(struct fuse_write_in, offset),
                  "one structure serves both");
    const bool transfers = (call->kind == CALL_READ && in->opcode == FUSE_READ) ||
                           (call->kind == CALL_WRITE && in->opcode == FUSE_WRITE);
    if (transfers && call->offset >= 0 && !has_sent(call, in->opcode))
        call->offset = (int64_t)((const struct fuse_read_in *)(in + 1))->offset;
}

static void on_message(const struct kernel_message *message)
{
    const struct fuse_in_header *in = message->request;
    struct call *call = message->task ? call_of(message->task) : NULL;
    if (!call)
        return;
    struct call_request *request =
        list_entry(list_last(&call->requests), struct call_request, link);
    if (message->step == KERNEL_SENT) {
        note_offset(call, in);
        request = memory_alloc(sizeof(*request));
        *request = (struct call_request){.unique = in->unique,
                                         .opcode = in->opcode,
                                         .sent_us = clock_us,
                                         .read_us = NEVER,
                                         .answered_us = NEVER};
        list_push_back(&call->requests, &request->link);
    } else if (request && message->step == KERNEL_READ) {
        request->read_us = clock_us;
    } else if (request) {
        request->answered_us = clock_us;
        request->error = message->answer->error;
        request->invalidation_waited_us = kernel_invalidation_waited_us(message->node);
    }
}

void actors_init(void)
{
    list_init(&actors);
    kernel_watch(on_message);
}

/* ---- Calls ---- */

const char *actor_path(const struct actor *actor, const char *path)
{
    const char *directory = path[0] == '/' ? "" : actor->process->directory;
    struct array text = {0};
    path += strspn(path, "/");
    if (strcmp(path, ".") == 0)
        return directory;
    text_append(&text, "%s%s%s", directory, *directory && *path ? "/" : "", path);
    return text.data;
}

static struct call *add_call(const struct actor *actor, enum call_kind kind, const char *name)
{
    struct call *call = memory_alloc(sizeof(*call));
    *call = (struct call){.kind = kind,
                          .name = name,
                          .process = actor->process->record,
                          .thread = actor->name,
                          .node = actor->task->node,
                          .user = actor->task->process->user,
                          .begin = history_now(),
                          .end = NOT_YET};
    list_init(&call->requests);
    list_push_back(&history.calls, &call->link);
    return call;
}

struct call *actor_begin(struct actor *actor, enum call_kind kind, const char *name)
{
    actor->call = add_call(actor, kind, name);
    event_raise(actor->task->node, actor->name, "begins", name);
    return actor->call;
}

struct call *actor_begin_on_path(struct actor *actor, enum call_kind kind, const char *name,
                                 const char *path)
{
    actor_begin(actor, kind, name)->path = actor_path(actor, path);
    return actor->call;
}

struct call *actor_begin_on_slot(struct actor *actor, enum call_kind kind, const char *name,
                                 int64_t slot)
{
    struct call *call = actor_begin(actor, kind, name);
    call->file = actor->process->slots[slot].file;
    call->path = call->file->open->path;
    return call;
}

void actor_note_data(struct actor *actor, const void *data, int64_t bytes_or_error)
{
    if (bytes_or_error < 0)
        return;
    actor->call->data_bytes = (size_t)bytes_or_error;
    actor->call->data =
        memcpy(memory_alloc(actor->call->data_bytes + 1), data, actor->call->data_bytes);
    array_append(&actor->data, data, actor->call->data_bytes);
}

int64_t actor_end(struct actor *actor, int64_t result)
{
    struct call *call = actor->call;
    actor->call = NULL;
    call->end = history_now();
    call->result = result;
    call->was_signalled = actor->may_be_interrupted || task_is_killed(actor->task);
    trace(TRACE_CALLS, "%s%s%s = %s", call_text(call), call->data ? ": " : "",
          call->data ? words_quote(call->data, call->data_bytes) : "", result_text(result));
    if (result < 0)
        tally(call->name, result_text(result));
    event_raise(call->node, actor->name, result < 0 ? "fails" : "ends", call->name);
    return result;
}

/* ---- Descriptors ---- */

int actor_fd(const struct actor *actor, int64_t slot)
{
    return actor->process->slots[slot].file ? actor->process->slots[slot].fd : -1;
}

void actor_fill_slot(struct actor *actor, int64_t slot, int fd, struct open_record *file)
{
    if (actor->process->slots[slot].file)
        fail("simulator: two threads of %s use the descriptor %jd at once",
             actor->process->record->name, (intmax_t)slot);
    struct descriptor_record *record = memory_alloc(sizeof(*record));
    *record = (struct descriptor_record){.process = actor->process->record, .since = history_now()};
    list_push_back(&file->descriptor_records, &record->link);
    actor->process->slots[slot] = (struct slot){file, fd, record};
    file->descriptors++;
    file->last_close = NULL;
}

int64_t actor_open(struct actor *actor, int64_t slot, const char *path, int flags)
{
    struct call *call = actor_begin_on_path(actor, CALL_OPEN, "open", path);
    call->flags = flags;
    const int fd = sys_open(actor->task, path, flags, FILE_MODE);
    if (fd < 0)
        return actor_end(actor, fd);
    const struct open_file *opened = task_file(actor->task, fd);
    call->file = memory_alloc(sizeof(*call->file));
    *call->file = (struct open_record){
        .open = call, .was_created = opened->was_created, .opened_us = opened->opened_us};
    call->file->ino = nodeid_ino(opened->inode->attr.ino);
    list_init(&call->file->descriptor_records);
    list_push_back(&history.files, &call->file->link);
    actor_fill_slot(actor, slot, fd, call->file);
    return actor_end(actor, 0);
}

static void empty_slot(struct slot *slot, const struct call *close)
{
    slot->record->close = close;
    if (--slot->file->descriptors == 0)
        slot->file->last_close = close;
    slot->file = NULL;
}

int64_t actor_close(struct actor *actor, int64_t slot)
{
    const int fd = actor_fd(actor, slot);
    empty_slot(&actor->process->slots[slot], actor_begin_on_slot(actor, CALL_CLOSE, "close", slot));
    return actor_end(actor, sys_close(actor->task, fd));
}

/* The kernel is about to close all descriptors, or those with O_CLOEXEC. */
static void begin_implicit_closes(struct actor *actor, const char *name, bool closes_all)
{
    struct slot *const slots = actor->process->slots;
    for (struct slot *slot = slots; slot < slots + ACTOR_SLOTS; slot++) {
        if (!slot->file || !(closes_all || actor->task->process->closes_on_exec[slot->fd]))
            continue;
        struct call *call = add_call(actor, CALL_CLOSE, name);
        call->file = slot->file;
        call->path = slot->file->open->path;
        call->is_implicit = true;
        empty_slot(slot, call);
        if (!actor->call)
            actor->call = call;
    }
    event_raise(actor->task->node, actor->name, "begins", name);
}

static void end_implicit_closes(struct actor *actor, const char *name, bool was_killed)
{
    for (struct call *call = actor->call; call && call->is_implicit && call->thread == actor->name;
         call = list_entry(list_next(&history.calls, &call->link), struct call, link)) {
        call->end = history_now();
        call->was_signalled = was_killed;
    }
    actor->call = NULL;
    event_raise(actor->task->node, actor->name, "ends", name);
}

/* ---- Birth and end ---- */

static struct actor *add_actor(const char *name, struct task *task, struct actor_process *process)
{
    struct actor *actor = memory_alloc(sizeof(*actor));
    *actor = (struct actor){.name = name, .task = task, .process = process};
    list_push_back(&actors, &actor->link);
    return actor;
}

static struct actor *add_process(const char *name, struct task *task,
                                 const struct process_record *parent)
{
    struct process_record *record = memory_alloc(sizeof(*record));
    *record = (struct process_record){.name = name,
                                      .node = task->node,
                                      .id = task->id,
                                      .parent = parent,
                                      .born = history_now(),
                                      .left_session = NOT_YET,
                                      .killed = NOT_YET,
                                      .exiting = NOT_YET,
                                      .ended = NOT_YET};
    record->obstacles = task->process->obstacles;
    record->first_session = parent ? history_session(parent, record->born) : record;
    list_push_back(&history.processes, &record->link);
    struct actor_process *process = memory_alloc(sizeof(*process));
    *process = (struct actor_process){.record = record, .directory = ""};
    return add_actor(name, task, process);
}

struct actor *actor_spawn(const char *name, int node)
{
    return add_process(name, task_spawn(node, 0, 0), NULL);
}

struct actor *actor_fork(struct actor *parent, const char *name)
{
    struct actor *child = add_process(name, sys_fork(parent->task), parent->process->record);
    child->process->directory = parent->process->directory;
    for (int i = 0; i < ACTOR_SLOTS; i++) {
        const struct slot *slot = &parent->process->slots[i];
        if (slot->file)
            actor_fill_slot(child, i, slot->fd, slot->file);
    }
    return child;
}

struct actor *actor_clone_thread(struct actor *parent, const char *name)
{
    parent->process->other_threads++;
    return add_actor(name, sys_clone_thread(parent->task), parent->process);
}

struct actor *actor_of(const struct program *program)
{
    list_for_each_entry (struct actor, actor, &actors, link)
        if (actor->program == program)
            return actor;
    return NULL;
}

void actor_kill(struct actor *actor)
{
    struct process_record *record = actor->process->record;
    if (!moment_has_come(record->killed))
        record->killed = history_now();
    trace(TRACE_CALLS, "%s is killed", record->name);
    task_kill(actor->task);
    fiber_wake(&actors);
}

void actor_exec(struct actor *actor)
{
    fiber_wake(&actors); /* its other threads are about to be killed */
    begin_implicit_closes(actor, "exec", false);
    sys_exec(actor->task);
    end_implicit_closes(actor, "exec", task_is_killed(actor->task));
}

void actor_exit(struct actor *actor, bool ends_process)
{
    struct process_record *record = actor->process->record;
    const bool is_last = actor->process->other_threads-- == 0;
    if (task_is_killed(actor->task))
        actor->status = -EINTR;
    if (is_last) {
        record->exiting = history_now();
        begin_implicit_closes(actor, "exit", true);
    } else {
        fiber_wake(&actors); /* its other threads may be about to be killed */
    }
    if (ends_process)
        sys_exit_group(actor->task);
    else
        sys_exit(actor->task);
    while (is_last && !actor->task->process->has_exited) /* a slower thread closes them */
        fiber_wait(&actors, NEVER);
    if (is_last) {
        end_implicit_closes(actor, "exit", moment_has_come(record->killed));
        record->ended = history_now();
    }
    trace(TRACE_LOG, "%s has ended", actor->name);
    actor->has_ended = true;
    fiber_wake(&actors);
}
