/* SPDX-License-Identifier: MIT */
/* file_commands.c - each command as steps. Its file is descriptor 3, or 1 after a redirection. */
#include "workloads/file_commands.h"

#include <stdio.h>

#include "machine/clock.h"
#include "machine/daemon.h"
#include "workloads/swarm.h"

enum { STDOUT = 1, FILE_FD = 3, MOST_SHELLS = 6, LEAST_COMMANDS = 4, MOST_COMMANDS = 16 };

/* Chances are "one in so many", and 0 is never. */
static struct {
    uint64_t commands;
    unsigned think_us, naps, hesitations, forks, kills;
    unsigned first_name, name_count, temporaries;
    file_command *const *further;
    uint64_t further_subset;
} style;

/* ---- Parts of commands ---- */

const char *file_commands_name(void)
{
    static const char *const names[] = {"c", "a", "b"};
    return names[style.first_name + plan_below(style.name_count)];
}

void file_commands_pause(struct plan_program *p)
{
    if (plan_chance(style.naps))
        plan_step(p, "sleep %ums", PLAN_ONE_OF(1, 5, 15, 30, 60, 120, 300, 700, 1100, 1300, 2300));
    else if (style.think_us)
        plan_step(p, "sleep %uus", plan_below(style.think_us));
}

/* It may hesitate while its change is deferred, also beyond the deadline. */
void file_commands_open(struct plan_program *p, const char *name, const char *flags)
{
    if (plan_chance(4))
        plan_weak_spot(p);
    plan_step(p, "open %d %s %s", FILE_FD, name, flags);
    if (plan_chance(style.hesitations))
        plan_step(p, "sleep %ums", plan_chance(3) ? 1000 + plan_below(300) : plan_below(150));
    plan_weak_spot(p);
}

/* As a shell does for `>`: the first close comes before the first write. */
static int redirect(struct plan_program *p)
{
    plan_step(p, "&& dup %d %d", FILE_FD, STDOUT);
    plan_step(p, "&& close %d", FILE_FD);
    return STDOUT;
}

/* Some programs try once more. */
void file_commands_write(struct plan_program *p, int fd)
{
    const char *token = plan_token();
    file_commands_pause(p);
    plan_weak_spot(p);
    plan_step(p, "&& write %d %s", fd, token);
    if (plan_chance(3))
        return;
    if (plan_chance(4))
        plan_step(p, "|| fgetxattr %d user.x", fd);
    if (plan_chance(2))
        plan_step(p, "|| await-at-most 8s n%d recovers", p->node + 1);
    else
        plan_step(p, "|| sleep %ums", plan_below(4000));
    plan_step(p, "|| write %d %s", fd, token);
}

void file_commands_finish(struct plan_program *p, int fd)
{
    if (plan_chance(5))
        plan_step(p, "&& fsync %d", fd);
    plan_weak_spot(p);
    plan_step(p, "close %d", fd);
}

/* A child that asks about the file while its parent writes. */
static struct plan_program *start_peeking(struct plan_program *p, int fd)
{
    struct plan_program *child = plan_child(p, "&& fork");
    for (unsigned i = 1 + plan_below(3); i > 0; i--) {
        file_commands_pause(child);
        plan_step(child, "fgetxattr %d user.x", fd);
    }
    plan_step(child, "close %d", fd);
    return child;
}

static void write_value(struct plan_program *p, int fd)
{
    const struct plan_program *peeker = plan_chance(2 * style.forks) ? start_peeking(p, fd) : NULL;
    if (plan_chance(6))
        plan_step(p, "&& fstat %d", fd);
    for (unsigned parts = 1 + plan_below(3); parts > 0; parts--) {
        struct plan_program *writer = plan_chance(style.forks) ? plan_child(p, "&& run") : p;
        if (writer == p || !plan_chance(4))
            file_commands_write(writer, fd);
    }
    file_commands_pause(p);
    if (peeker && !plan_chance(3))
        plan_step(p, "wait %s", peeker->name);
}

static void echo_to(struct plan_program *p, const char *name)
{
    file_commands_open(p, name, TRUNCATING);
    const int fd = plan_chance(2) ? redirect(p) : FILE_FD;
    write_value(p, fd);
    file_commands_finish(p, fd);
}

static void write_part(struct plan_program *p, const char *flags, unsigned tokens_before)
{
    file_commands_open(p, file_commands_name(), flags);
    if (tokens_before)
        plan_step(p, "&& seek %d %u", FILE_FD, tokens_before * PLAN_TOKEN_BYTES);
    file_commands_write(p, FILE_FD);
    if (plan_chance(3))
        file_commands_write(p, FILE_FD);
    file_commands_finish(p, FILE_FD);
}

static void read_value(struct plan_program *p)
{
    file_commands_pause(p);
    if (plan_chance(3))
        plan_step(p, "&& read-all %d %d %uus", FILE_FD, PLAN_TOKEN_BYTES,
                  plan_any_us(plan_chance(style.naps) ? SECOND : 10 * MS));
    else
        plan_step(p, "&& read-all %d", FILE_FD);
}

/* ---- Commands ---- */

static void cat(struct plan_program *p)
{
    plan_weak_spot(p);
    plan_step(p, "open %d %s O_RDONLY", FILE_FD, file_commands_name());
    read_value(p);
}

/* Reads again and again through one descriptor. */
static void watch(struct plan_program *p)
{
    cat(p);
    for (unsigned i = 1 + plan_below(4); i > 0; i--) {
        plan_step(p, "&& seek %d 0", FILE_FD);
        read_value(p);
    }
}

static void stat_file(struct plan_program *p)
{
    plan_step(p, "stat %s", file_commands_name());
}

static void echo(struct plan_program *p)
{
    echo_to(p, file_commands_name());
}

/* As fopen() with "wx" or "w+". */
static void save(struct plan_program *p)
{
    const char *flags = plan_chance(4) ? "O_WRONLY|O_CREAT|O_EXCL" : "O_RDWR|O_CREAT|O_TRUNC";
    file_commands_open(p, file_commands_name(), flags);
    write_value(p, FILE_FD);
    file_commands_finish(p, FILE_FD);
}

/* As vim. */
static void edit(struct plan_program *p)
{
    file_commands_open(p, file_commands_name(), "O_WRONLY|O_CREAT");
    plan_step(p, "&& ftruncate %d 0", FILE_FD);
    plan_step(p, "|| exit");
    write_value(p, FILE_FD);
    file_commands_finish(p, FILE_FD);
}

/* `: > file` */
static void empty(struct plan_program *p)
{
    file_commands_open(p, file_commands_name(), TRUNCATING);
    redirect(p);
    file_commands_pause(p);
    file_commands_finish(p, STDOUT);
}

static void append(struct plan_program *p)
{
    write_part(p, "O_WRONLY|O_CREAT|O_APPEND", 0);
}

static void overwrite(struct plan_program *p)
{
    write_part(p, "O_WRONLY", plan_below(4));
}

/* As `dd seek=` on a file that it opens with O_TRUNC. */
static void write_range(struct plan_program *p)
{
    write_part(p, TRUNCATING, 1 + plan_below(4));
}

/* `cat b > a` */
static void copy(struct plan_program *p)
{
    const char *to = file_commands_name();
    file_commands_open(p, to, TRUNCATING);
    redirect(p);
    plan_step(p, "&& fstat %d", STDOUT);
    plan_step(p, "&& cat %s", to[0] == 'b' ? "a" : "b");
    plan_step(p, "&& write-data %d", STDOUT);
    file_commands_finish(p, STDOUT);
}

/* `echo v > tmp && mv tmp a` */
static void replace(struct plan_program *p)
{
    char temporary[PLAN_NAME_BYTES];
    snprintf(temporary, sizeof(temporary), "t%u", (uint16_t)++style.temporaries);
    echo_to(p, temporary);
    plan_weak_spot(p);
    plan_step(p, "&& rename %s %s", temporary, file_commands_name());
}

static void remove_file(struct plan_program *p)
{
    plan_weak_spot(p);
    plan_step(p, "unlink %s", file_commands_name());
}

/* Those that read come first. */
static file_command *const commands[] = {
    cat,   watch,  stat_file, echo,        echo, save,    edit,
    empty, append, overwrite, write_range, copy, replace, remove_file,
};
enum { READING_COMMANDS = 3, COMMANDS = sizeof(commands) / sizeof(commands[0]) };

void file_commands_add(struct plan_program *program)
{
    if (style.further && plan_chance(2))
        style.further[swarm_member(style.further_subset)](program);
    else
        commands[swarm_member(style.commands)](program);
}

void file_commands_mix_in(file_command *const *further)
{
    unsigned count = 0;
    while (further[count])
        count++;
    style.further = further;
    style.further_subset = swarm_subset(count);
    style.further_subset |= UINT64_C(1) << plan_below(count);
}

/* ---- A seed ---- */

void file_commands_begin(const char *directory)
{
    const char *slash = directory ? "/" : "";
    plan_line("file %s%sa a1a2a3", directory ? directory : "", slash);
    plan_line("file %s%sb b1b2", directory ? directory : "", slash);
    style.commands = swarm_subset(READING_COMMANDS);
    style.commands |= swarm_subset(COMMANDS - READING_COMMANDS) << READING_COMMANDS;
    style.think_us = PLAN_ONE_OF(0, 300, 2 * MS, 10 * MS, 40 * MS);
    style.naps = PLAN_ONE_OF(0, 20, 8, 3);
    style.hesitations = PLAN_ONE_OF(0, 3);
    style.forks = PLAN_ONE_OF(0, 0, 2);
    style.kills = PLAN_ONE_OF(0, 0, 0, 5);
    style.first_name = PLAN_ONE_OF(0, 1, 1, 1);
    style.name_count = PLAN_ONE_OF(1, 1, 2);
    style.temporaries = 0;
    style.further = NULL;
}

static void add_to_shell(struct plan_program *shell)
{
    const bool is_killed = plan_chance(style.kills);
    file_commands_pause(shell);
    struct plan_program *command = plan_child(shell, is_killed ? "fork" : "run");
    file_commands_add(command);
    if (is_killed) {
        plan_step(shell, "sleep %uus", plan_any_us(8 * SECOND));
        plan_step(shell, "kill %s", command->name);
        plan_step(shell, "wait %s", command->name);
    }
    if (plan_chance(2))
        plan_step(shell, "|| await-at-most 4s n%d recovers", shell->node + 1);
}

/* Most are on one node, where they share more. */
void file_commands_add_shells(const char *directory)
{
    struct plan_program *shells[MOST_SHELLS];
    const unsigned count = 2 + plan_below(MOST_SHELLS - 1);
    const unsigned strangers = plan_below(4);
    const unsigned home = plan_below(NODES);
    for (unsigned i = 0; i < count; i++)
        shells[i] = plan_program((int)(home + (i < strangers ? 1 + i : 0)) % NODES, directory);
    const unsigned total = LEAST_COMMANDS + plan_below(MOST_COMMANDS - LEAST_COMMANDS + 1);
    for (unsigned i = 0; i < total; i++)
        add_to_shell(shells[i < count ? i : plan_below(count)]);
}
