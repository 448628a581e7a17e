/* SPDX-License-Identifier: MIT */
/*
 * names.c - programs that make, move, remove and list names, and change attributes, beside shells.
 *
 * The directory s comes and goes. A seed is about either names or attributes.
 */
#include <stddef.h>

#include "machine/clock.h"
#include "workloads/file_commands.h"
#include "workloads/file_faults.h"
#include "workloads/swarm.h"
#include "workloads/workloads.h"

static const char *any_name(void)
{
    static const char *const names[] = {"a", "b", "c", "c"};
    return plan_chance(2) ? file_commands_name() : names[plan_below(4)];
}

/* It may wait beyond the deadline of its creation, and may never write. */
static void create(struct plan_program *p, const char *name)
{
    file_commands_open(p, name, plan_chance(2) ? TRUNCATING : "O_WRONLY|O_CREAT|O_APPEND");
    plan_step(p, "sleep %uus", plan_any_us(plan_chance(4) ? SECOND : 30 * MS));
    if (plan_chance(3))
        plan_step(p, plan_chance(2) ? "&& fstat 3" : "&& fgetxattr 3 user.x");
    if (!plan_chance(3))
        file_commands_write(p, 3);
    file_commands_pause(p);
    file_commands_finish(p, 3);
}

/* ---- Names ---- */

static void touch(struct plan_program *p)
{
    create(p, "c");
    if (plan_chance(2))
        plan_step(p, "unlink c");
}

/* Before its first write. */
static void use_new_name(struct plan_program *p)
{
    static const char *const steps[] = {
        "sync .",   "stat c",   "rename a c", "rename c b",
        "link c e", "link a c", "unlink c",   "open 4 c O_WRONLY|O_CREAT|O_EXCL"};
    file_commands_open(p, "c", TRUNCATING);
    plan_step(p, "%s", steps[plan_below(sizeof(steps) / sizeof(steps[0]))]);
    file_commands_pause(p);
    file_commands_write(p, 3);
}

static void move(struct plan_program *p)
{
    static const char *const flags[] = {"", "", " RENAME_NOREPLACE", " RENAME_EXCHANGE"};
    const char *from = any_name();
    const char *to = from[0] == 'c' ? file_commands_name() : "c";
    plan_weak_spot(p);
    plan_step(p, "rename %s %s%s", from, to, flags[plan_below(4)]);
}

static void link_file(struct plan_program *p)
{
    plan_weak_spot(p);
    plan_step(p, "link %s e", any_name());
    file_commands_pause(p);
    plan_step(p, plan_chance(2) ? "stat e" : "cat e");
    plan_step(p, "unlink e");
}

static void take_lock_file(struct plan_program *p)
{
    file_commands_open(p, "c", "O_WRONLY|O_CREAT|O_EXCL");
    file_commands_write(p, 3);
    plan_step(p, "&& unlink c");
}

/* Another program may remove the file too. */
static void use_removed_file(struct plan_program *p)
{
    const char *name = any_name();
    file_commands_open(p, name, plan_chance(3) ? "O_RDWR|O_CREAT|O_TRUNC" : "O_RDWR|O_CREAT");
    if (plan_chance(2))
        plan_step(p, "unlink %s", name);
    plan_step(p, "sleep %uus", plan_any_us(2 * SECOND));
    plan_step(p, "fstat 3");
    if (plan_chance(3))
        plan_step(p, "ftruncate 3 %u", plan_below(3));
    file_commands_write(p, 3);
    plan_step(p, "seek 3 0");
    plan_step(p, "read-all 3");
    plan_step(p, "fstat 3");
}

/* ---- Directories ---- */

static void fill_directory(struct plan_program *p)
{
    plan_step(p, "mkdir s");
    create(p, "s/x");
    if (plan_chance(2))
        plan_step(p, plan_chance(3) ? "rename s/x c" : "unlink s/x");
}

static void remove_directory(struct plan_program *p)
{
    if (plan_chance(2))
        plan_step(p, "mkdir s");
    if (plan_chance(3))
        file_commands_open(p, "s/x", TRUNCATING);
    file_commands_pause(p);
    plan_step(p, "rmdir s");
    plan_step(p, "write 3 %s", plan_token());
}

static void list(struct plan_program *p)
{
    plan_step(p, "open 3 . O_RDONLY|O_DIRECTORY");
    for (unsigned count = 1 + plan_below(2); count > 0; count--) {
        const unsigned at_once = PLAN_ONE_OF(1, 1, 3, 32);
        file_commands_pause(p);
        plan_weak_spot(p);
        plan_step(p, "list 3 %u %uus", at_once, plan_any_us(200 * MS));
    }
}

/* As `for f in *; do ...; done` that makes a name for each: the listing must not follow them. */
static void list_and_renew(struct plan_program *p)
{
    struct plan_program *renewer = plan_child(p, "fork");
    for (unsigned count = 1 + plan_below(2); count > 0; count--) {
        const char *name = any_name();
        plan_step(renewer, "sleep %uus", plan_any_us(100 * MS));
        plan_step(renewer, "unlink %s", name);
        plan_step(renewer, "put %s %s", name, plan_token());
    }
    list(p);
}

/* ---- Attributes ---- */

static void change_mode(struct plan_program *p)
{
    const char *name = any_name();
    plan_weak_spot(p);
    plan_step(p, "chmod %s %#o", name, PLAN_ONE_OF(0600, 0644, 0666, 0666));
}

static void set_attribute(struct plan_program *p)
{
    plan_weak_spot(p);
    plan_step(p, "setxattr %s %s", any_name(), plan_token());
}

static void examine(struct plan_program *p)
{
    plan_step(p, "open 3 %s O_RDONLY", any_name());
    for (unsigned count = 1 + plan_below(3); count > 0; count--) {
        file_commands_pause(p);
        plan_step(p, plan_chance(2) ? "fstat 3" : "fgetxattr 3 user.x");
    }
}

static void act_as_user(struct plan_program *p)
{
    const char *name = any_name();
    plan_step(p, "drop-root");
    if (plan_chance(4)) {
        plan_step(p, "cat %s", name);
    } else if (plan_chance(4)) {
        file_commands_open(p, name, "O_RDWR|O_CREAT");
        file_commands_write(p, 3);
    } else {
        create(p, name);
    }
}

static void create_as_root(struct plan_program *p)
{
    create(p, "c");
}

static file_command *const on_names[] = {
    touch,          use_new_name,     move, link_file,      take_lock_file, use_removed_file,
    fill_directory, remove_directory, list, list_and_renew, NULL,
};

static file_command *const on_attributes[] = {
    change_mode, set_attribute, examine, act_as_user, act_as_user, create_as_root, NULL,
};

void names_mix_in(const char *directory)
{
    plan_line("file %s/z z1", directory);
    file_commands_mix_in(on_names);
}

static void generate(void)
{
    swarm_options();
    plan_line("shared-directory d");
    file_commands_begin("d");
    plan_line("file d/z z1");
    file_commands_mix_in(plan_chance(3) ? on_attributes : on_names);
    file_commands_add_shells("d");
    file_faults_add();
}

static const char *const reaches[] = {
    "excuse: private-copy", "rmdir: ENOTEMPTY", "rename: EEXIST", "open: EACCES", NULL,
};

const struct workload names_workload = {"names", generate, reaches};
