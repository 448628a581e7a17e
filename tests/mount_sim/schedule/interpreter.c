/* SPDX-License-Identifier: MIT */
/* interpreter.c - the steps of one program, and the phases of a run. */
#include "schedule/interpreter.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "kernel/system_calls.h"
#include "machine/fiber.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "schedule/step_text.h"

enum { LONGEST_PHASE_S = 600, HANG_TEXT_BYTES = 300 };
enum { FILE_MODE = 0666, DIRECTORY_MODE = 0777 };

/* ---- Steps ---- */

static bool is_expected(const struct actor *actor, const struct expectation *e, int64_t result)
{
    switch (e->kind) {
    case EXPECT_SUCCESS:
        return result >= 0;
    case EXPECT_RESULT:
        return result == e->result;
    case EXPECT_DATA:
        break;
    }
    return result >= 0 && actor->data.bytes == e->data.bytes &&
           (!e->data.bytes || memcmp(actor->data.data, e->data.text, e->data.bytes) == 0);
}

static void check_result(const struct actor *actor, const struct program_step *step, int64_t result)
{
    bool shows_data = false;
    for (int i = 0; i < step->expected_count; i++) {
        if (is_expected(actor, &step->expected[i], result))
            return;
        shows_data |= step->expected[i].kind == EXPECT_DATA && result >= 0;
    }
    if (step->expected_count)
        fail("line %d: %s's `%s` gives %s", step->line, actor->name, step->text,
             shows_data ? words_quote(actor->data.data, actor->data.bytes) : result_text(result));
}

/* False: a descriptor that it needs is not open. */
static bool prepare_descriptors(struct actor *actor, const struct program_step *step)
{
    const enum argument_kind *kinds = step->type->arguments;
    for (int i = 0; i < STEP_ARGUMENTS; i++)
        if (kinds[i] == ARGUMENT_NEW_FD && actor_fd(actor, step->arguments[i].number) >= 0)
            actor_close(actor, step->arguments[i].number);
    for (int i = 0; i < STEP_ARGUMENTS; i++)
        if (kinds[i] == ARGUMENT_FD && actor_fd(actor, step->arguments[i].number) < 0)
            return false;
    return true;
}

static int64_t perform(struct actor *actor, const struct program_step *step)
{
    trace(TRACE_LOG, "%s> %s", actor->name, step->text);
    actor->step = step;
    const int64_t result =
        prepare_descriptors(actor, step) ? step->type->run(actor, step->arguments) : -EBADF;
    check_result(actor, step, result);
    if (!step->type->keeps_status)
        actor->status = result;
    return result;
}

int64_t interpreter_do(struct actor *actor, const char *format, ...)
{
    struct words line;
    va_list arguments;
    va_start(arguments, format);
    const int length = vasprintf(&line.rest, format, arguments);
    va_end(arguments);
    const struct program_step *step = length < 0 ? NULL : step_text_parse(NULL, &line);
    if (!step)
        fail("simulator: a probe's step: %s", length < 0 ? strerror(errno) : line.error);
    return perform(actor, step);
}

/* ---- Programs ---- */

static bool goes_on(const struct actor *actor)
{
    return !actor->must_exit && !task_is_killed(actor->task) &&
           !(actor->stops_on_error && actor->status < 0);
}

static void *run_program(void *arg)
{
    struct actor *actor = arg;
    list_for_each_entry (const struct program_step, step, &actor->program->steps, link) {
        if (!goes_on(actor))
            break;
        if (step->condition == STEP_ALWAYS ||
            (step->condition == STEP_AFTER_FAILURE) == (actor->status < 0))
            perform(actor, step);
    }
    const bool is_first_thread = actor->task->id == actor->process->record->id;
    actor_exit(actor, !task_is_killed(actor->task) && (is_first_thread || actor->must_exit));
    return NULL;
}

void interpreter_start(struct actor *actor, const struct program *program)
{
    actor->program = program;
    fiber_start(program->name, 0, run_program, actor);
}

/* ---- Phases ---- */

static void must(int64_t result, const char *what, const char *path)
{
    if (result < 0)
        fail("before any fault, %s %s gives %s", what, path, result_text(result));
}

static void make_name(struct task *task, const struct initial_name *name)
{
    if (name->kind == INITIAL_FILE) {
        const int fd = sys_open(task, name->path, O_WRONLY | O_CREAT | O_TRUNC, FILE_MODE);
        must(fd, "creating", name->path);
        if (name->content.bytes)
            must(sys_write(task, fd, name->content.text, name->content.bytes), "writing",
                 name->path);
        must(sys_close(task, fd), "closing", name->path);
    } else {
        must(sys_mkdir(task, name->path, DIRECTORY_MODE), "mkdir", name->path);
    }
    if (name->is_shared)
        must(sys_chmod(task, name->path, DIRECTORY_MODE), "chmod", name->path);
    if (name->kind == INITIAL_BUFFERED_VOLUME) {
        struct stat st;
        must(sys_stat(task, name->path, &st), "stat", name->path);
        cluster_make_volume(st.st_ino);
    }
}

/* An fsync of any directory of a buffered volume makes all of it durable. */
static void sync_volume(struct task *task, const char *path)
{
    const int fd = sys_open(task, path, O_RDONLY | O_DIRECTORY, 0);
    must(fd, "opening", path);
    must(sys_fsync(task, fd), "fsync of", path);
    must(sys_close(task, fd), "closing", path);
}

static void make_names(const struct schedule *schedule)
{
    struct task *task = task_spawn(0, 0, 0);
    list_for_each_entry (const struct initial_name, name, &schedule->names, link)
        make_name(task, name);
    list_for_each_entry (const struct initial_name, name, &schedule->names, link)
        if (name->kind == INITIAL_BUFFERED_VOLUME)
            sync_volume(task, name->path);
    sys_exit(task);
}

/* They enter their directories before any starts, so that no fault can prevent it. */
static void spawn_programs(const struct schedule *schedule, bool is_at_rest)
{
    list_for_each_entry (const struct program, program, &schedule->programs, link) {
        if (program->node < 0 || program->starts_at_rest != is_at_rest)
            continue;
        struct actor *actor = actor_spawn(program->name, program->node);
        actor->program = program;
        if (!program->directory)
            continue;
        must(sys_chdir(actor->task, program->directory), "chdir", program->directory);
        actor->process->directory = actor_path(actor, program->directory);
    }
}

static void start_programs(void)
{
    list_for_each_entry (struct actor, actor, &actors, link)
        if (!actor->has_ended)
            interpreter_start(actor, actor->program);
}

static bool is_any_running(void)
{
    list_for_each_entry (const struct actor, actor, &actors, link)
        if (!actor->has_ended)
            return true;
    return false;
}

static void fail_as_hung(void)
{
    char waiting[HANG_TEXT_BYTES] = "";
    struct text text = {waiting, sizeof(waiting), 0};
    list_for_each_entry (const struct actor, actor, &actors, link)
        if (actor->call)
            text_add(&text, "%s%s", text.used ? ", " : "", call_text(actor->call));
    if (text.used)
        fail("a call never returns: %s", waiting);
    list_for_each_entry (const struct actor, actor, &actors, link)
        if (!actor->has_ended && actor->step)
            text_add(&text, "%s%s in `%s`", text.used ? ", " : "", actor->name, actor->step->text);
    fail("a program waits in vain: %s", waiting);
}

static void await_end(const bool *is_probing)
{
    const uint64_t until_us = clock_us + (uint64_t)LONGEST_PHASE_S * SECOND;
    while (is_any_running() || *is_probing)
        if (!fiber_wait(&actors, until_us))
            fail_as_hung();
    for (int node = 0; node < NODES; node++)
        kernel_close_sockets(node);
    cluster_await_rest();
}

static void *probe(void *arg)
{
    topics_probe();
    *(bool *)arg = false;
    fiber_wake(&actors);
    return NULL;
}

void interpreter_run(const struct schedule *schedule)
{
    bool is_probing = false;
    cluster_begin(&schedule->cluster, schedule->timing);
    for (int node = 0; node < NODES; node++)
        kernel_set_options(node, schedule->kernel);
    history_init(schedule);
    actors_init();
    make_names(schedule);
    spawn_programs(schedule, false);

    outcome_start_trace();
    list_for_each_entry (const struct initial_fault, initial, &schedule->faults, link)
        fault_arm(&initial->fault);
    start_programs();
    await_end(&is_probing);

    history.rested = history_now();
    trace(TRACE_CALLS, "the cluster is at rest");
    spawn_programs(schedule, true);
    start_programs();
    if (is_any_running())
        await_end(&is_probing);

    is_probing = true;
    fiber_start("probe", 0, probe, &is_probing);
    await_end(&is_probing);
    topics_prepare();
    topics_judge();
}
