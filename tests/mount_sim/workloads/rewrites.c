/* SPDX-License-Identifier: MIT */
/*
 * rewrites.c - the rarer ways to write and read a value, beside ordinary shells.
 *
 * These programs share descriptors, overlap their own rewrites, or stop half way.
 */
#include <stddef.h>

#include "machine/clock.h"
#include "workloads/file_commands.h"
#include "workloads/file_faults.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

enum { MANY_DESCRIPTORS = 9, SLOW_WRITES = 14 };

static void open_rewrite(struct plan_program *p, const char *name)
{
    file_commands_open(p, name, plan_chance(3) ? "O_RDWR|O_CREAT|O_TRUNC" : TRUNCATING);
}

/* Around and beyond the deadlines. */
static void dawdle(struct plan_program *p)
{
    plan_step(p, "sleep %ums", PLAN_ONE_OF(40, 150, 400, 900, 1150, 1600, 2600));
}

/* ---- Writers that look at their own file ---- */

static void look(struct plan_program *p, const char *name)
{
    switch (plan_below(4)) {
    case 0:
        plan_step(p, "stat %s", name);
        break;
    case 1:
        plan_step(p, "fstat 3");
        break;
    case 2:
        plan_step(p, "open 4 %s O_RDONLY", name);
        plan_step(p, "&& fsync 4");
        break;
    default:
        plan_step(p, "cat %s", name);
        break;
    }
}

/* `{ echo a; cat f; } > f` */
static void look_at_own(struct plan_program *p)
{
    const char *name = file_commands_name();
    open_rewrite(p, name);
    if (plan_chance(2))
        file_commands_write(p, 3);
    look(plan_chance(2) ? p : plan_child(p, plan_chance(4) ? "&& thread" : "&& run"), name);
    if (plan_chance(3))
        dawdle(p);
    file_commands_write(p, 3);
    file_commands_finish(p, 3);
}

/* `exec 3<> f`, whose descriptor looks like that of another program's rewrite. */
static void read_with_lookalike(struct plan_program *p)
{
    const char *name = file_commands_name();
    plan_step(p, "open 3 %s %s", name, plan_chance(3) ? "O_RDWR" : "O_WRONLY");
    struct plan_program *reader =
        plan_chance(3) ? p : plan_child(p, plan_chance(2) ? "fork" : "run");
    for (unsigned count = 1 + plan_below(3); count > 0; count--) {
        file_commands_pause(reader);
        plan_step(reader, "cat %s", name);
    }
}

/* ---- Rewrites of one process that overlap ---- */

static void open_next_before_close(struct plan_program *p)
{
    const char *name = file_commands_name();
    int fd = 3;
    file_commands_open(p, name, TRUNCATING);
    for (unsigned count = 1 + plan_below(3); count > 0; count--, fd++) {
        const bool opens_first = plan_chance(3);
        if (!opens_first)
            file_commands_write(p, fd);
        plan_step(p, "open %d %s %s", fd + 1, name, TRUNCATING);
        if (opens_first)
            file_commands_write(p, fd);
        plan_step(p, "close %d", fd);
    }
    file_commands_write(p, fd);
    file_commands_finish(p, fd);
}

static void write_values(struct plan_program *thread, int fd, const char *name)
{
    for (unsigned count = 1 + plan_below(2); count > 0; count--) {
        file_commands_pause(thread);
        plan_step(thread, "open %d %s %s|O_CREAT|O_TRUNC", fd, name,
                  plan_chance(3) ? "O_RDWR" : "O_WRONLY");
        file_commands_write(thread, fd);
        file_commands_write(thread, fd);
        plan_step(thread, "close %d", fd);
    }
}

static void rewrite_in_threads(struct plan_program *p)
{
    const char *name = file_commands_name();
    struct plan_program *other = plan_child(p, "thread");
    write_values(other, 4, name);
    write_values(p, 3, name);
    plan_step(p, "wait %s", other->name);
}

/* ---- Writers that take their time ---- */

static void write_late(struct plan_program *p)
{
    open_rewrite(p, file_commands_name());
    dawdle(p);
    file_commands_write(p, 3);
    file_commands_write(p, 3);
    file_commands_finish(p, 3);
}

/* `program > log` */
static void stream(struct plan_program *p)
{
    open_rewrite(p, file_commands_name());
    file_commands_write(p, 3);
    if (plan_chance(3))
        plan_step(p, "&& fsync 3");
    dawdle(p);
    file_commands_write(p, 3);
    dawdle(p);
}

static void write_slowly(struct plan_program *p)
{
    open_rewrite(p, file_commands_name());
    for (int i = 0; i < SLOW_WRITES; i++) {
        plan_step(p, "&& write 3 %s", plan_token());
        plan_step(p, "sleep %ums", i == 0 ? 0 : 190);
    }
}

/* Its deadline, its exit or its exec commits the open. */
static void write_nothing(struct plan_program *p)
{
    const char *name = file_commands_name();
    file_commands_open(p, name, plan_chance(3) ? TRUNCATING "|O_CLOEXEC" : TRUNCATING);
    if (plan_chance(2))
        dawdle(p);
    plan_step(p, "exec");
    file_commands_pause(p);
}

static void empty_beside_many(struct plan_program *p)
{
    const char *name = file_commands_name();
    struct plan_program *other = plan_child(p, "fork");
    for (int fd = 0; fd < MANY_DESCRIPTORS; fd++)
        plan_step(other, "open %d %s O_WRONLY", fd, name);
    plan_step(other, "sleep 1s");
    plan_step(p, "sleep 300ms");
    file_commands_open(p, name, TRUNCATING);
    plan_step(p, "close 3");
    plan_step(p, "stat %s", name);
}

/* ---- Other changes of the content ---- */

static void resize_within_rewrite(struct plan_program *p)
{
    open_rewrite(p, file_commands_name());
    if (!plan_chance(4))
        file_commands_write(p, 3);
    file_commands_pause(p);
    const char *call = plan_chance(2) ? "fallocate" : "ftruncate";
    plan_step(p, "&& %s 3 %u", call, 1 + plan_below(8));
    if (plan_chance(2))
        file_commands_write(p, 3);
    file_commands_pause(p);
    file_commands_finish(p, 3);
}

static void truncate_file(struct plan_program *p)
{
    const char *name = file_commands_name();
    if (plan_chance(2)) {
        plan_step(p, "truncate %s %u", name, PLAN_ONE_OF(0, 0, 1, 9));
        return;
    }
    file_commands_open(p, name, plan_chance(2) ? "O_RDONLY|O_TRUNC" : TRUNCATING "|O_APPEND");
    if (plan_chance(2))
        plan_step(p, "&& append %s %s", name, plan_token());
    file_commands_pause(p);
}

/* cp, also into the middle of the file. */
static void copy_range(struct plan_program *p)
{
    plan_step(p, "open 4 source O_RDONLY");
    file_commands_open(p, file_commands_name(), TRUNCATING);
    if (plan_chance(3))
        plan_step(p, "&& seek 3 %u", 1 + plan_below(4));
    plan_step(p, "&& copy 4 3 %u", 1 + plan_below(6));
    file_commands_pause(p);
    plan_step(p, "&& copy 4 3 6");
    file_commands_finish(p, 3);
}

/* ---- Readers that do not just read on ---- */

static void change_own_version(struct plan_program *p, const char *name)
{
    const char *step = plan_chance(2) ? "append" : "put";
    if (plan_chance(4))
        plan_step(p, "truncate %s 3", name);
    else
        plan_step(p, "%s %s %s", step, name, plan_token());
}

static void read_in_pieces(struct plan_program *p)
{
    const char *name = file_commands_name();
    for (int fd = plan_chance(4) ? 0 : MANY_DESCRIPTORS - 1; fd < MANY_DESCRIPTORS; fd++)
        plan_step(p, "open %d %s O_RDONLY", fd + 1, name);
    plan_step(p, "read %d %u", MANY_DESCRIPTORS, 1 + plan_below(4));
    for (unsigned count = 1 + plan_below(3); count > 0; count--) {
        file_commands_pause(p);
        if (plan_chance(3))
            change_own_version(p, name);
        else if (plan_chance(2))
            plan_step(p, "seek %d %u", MANY_DESCRIPTORS, plan_below(5));
        plan_step(p, "read %d %u", MANY_DESCRIPTORS, 1 + plan_below(8));
    }
}

static file_command *const commands[] = {
    look_at_own,
    read_with_lookalike,
    open_next_before_close,
    rewrite_in_threads,
    write_late,
    stream,
    write_slowly,
    write_nothing,
    empty_beside_many,
    resize_within_rewrite,
    truncate_file,
    copy_range,
    read_in_pieces,
    NULL,
};

static void generate(void)
{
    swarm_options();
    plan_line("directory d");
    plan_line("file d/source s1s2s3");
    file_commands_begin("d");
    file_commands_mix_in(commands);
    file_commands_add_shells("d");
    file_faults_add();
}

static const char *const reaches[] = {
    "excuse: rewrite-restores",
    "excuse: truncation-meets-parts",
    "excuse: value-at-crash",
    "copy: ETIMEDOUT",
    NULL,
};

const struct workload rewrites_workload = {"rewrites", generate, reaches};
