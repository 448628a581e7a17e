/* SPDX-License-Identifier: MIT */
#include "workloads/fence_acts.h"

#include <string.h>

#include "kernel/system_calls.h"
#include "machine/clock.h"
#include "machine/daemon.h"

enum { LOCK_FDS = 3, LOG_FD = ACT_FIRST_LOCK_FD + LOCK_FDS, TRUNCATED_FD, POLL_FD, MOST_POLLS = 6 };

const char *const fence_lock_paths[ACT_LOCK_FILES] = {"l0", "l1", "l2"};

struct act {
    struct cast *cast;
    struct player *player;
    struct plan_program *program;
    enum phase phase;
};

/* ---- Changes ---- */

void fence_acts_write(struct plan_program *p)
{
    plan_step(p, "write %u %s", LOG_FD, plan_token());
}

static void open_log(struct plan_program *p)
{
    plan_step(p, "open %u %s O_WRONLY|O_APPEND", LOG_FD, lock_commands_new_file());
}

static void write_log(struct act *a)
{
    fence_acts_write(a->program);
}

static void change_by_path(struct act *a)
{
    const unsigned kind = plan_below(5);
    char path[PLAN_NAME_BYTES];
    strcpy(path, kind == 0 ? "shared" : lock_commands_new_file());
    if (kind == 0)
        plan_step(a->program, "append %s %s", path, plan_token());
    else if (kind == 1)
        plan_step(a->program, "put %s %s", path, plan_token());
    else if (kind == 2)
        plan_step(a->program, "put %s.new %s", path, plan_token());
    else if (kind == 3)
        plan_step(a->program, "rename %s %s.new", path, path);
    else
        plan_step(a->program, "truncate %s 1", path);
}

static void open_truncated(struct act *a)
{
    plan_step(a->program, "open %u %s O_WRONLY|O_TRUNC", TRUNCATED_FD, lock_commands_new_file());
}

static void finish_truncated(struct act *a)
{
    if (plan_chance(2))
        plan_step(a->program, "write %u %s", TRUNCATED_FD, plan_token());
    plan_step(a->program, "close %u", TRUNCATED_FD);
}

/* ---- Locks ---- */

static struct planned_lock any_lock(const struct act *a)
{
    const unsigned index = a->player->lock_fds ? swarm_member(a->player->lock_fds) : 0;
    return (struct planned_lock){a->cast->family, ACT_FIRST_LOCK_FD + index, .is_exclusive = true};
}

static void open_lock(struct act *a, unsigned index, unsigned file, bool is_exclusive)
{
    const struct planned_lock lock = {a->cast->family, ACT_FIRST_LOCK_FD + index, is_exclusive,
                                      .length = PLAN_ONE_OF(0, 0, 2, 4)};
    const bool may_be_read_only = !is_exclusive || lock.family == FAMILY_FLOCK;
    plan_step(a->program, "open %u %s %s", lock.fd, fence_lock_paths[file],
              may_be_read_only && plan_chance(3) ? "O_RDONLY"
              : plan_chance(4)                   ? "O_RDWR|O_CLOEXEC"
                                                 : "O_RDWR");
    if (a->phase != PHASE_SETUP && plan_chance(3))
        lock_commands_take_within(a->program, lock, PLAN_ONE_OF(100, 1000, 6000));
    else
        lock_commands_take(a->program, "&& ", lock, false);
    a->player->lock_fds |= 1u << index;
}

/* With or without closing the old descriptor. */
static void lock_again(struct act *a)
{
    const unsigned index = plan_chance(3) ? 1 : 0;
    open_lock(a, index, a->player->file, plan_chance(2));
    fence_acts_write(a->program);
}

static void lock_other_file(struct act *a)
{
    open_lock(a, 2, 1 + plan_below(ACT_LOCK_FILES - 1), false);
}

static void close_lock(struct act *a)
{
    const unsigned fd = any_lock(a).fd;
    plan_step(a->program, "close %u", fd);
    a->player->lock_fds &= ~(1u << (fd - ACT_FIRST_LOCK_FD));
}

static void unlock(struct act *a)
{
    lock_commands_release(a->program, any_lock(a));
}

/* It still holds the rest, and can lose that. */
static void unlock_part(struct act *a)
{
    struct planned_lock lock = any_lock(a);
    lock.start = plan_below(3);
    lock.length = plan_below(3);
    if (lock.family != FAMILY_FLOCK)
        lock_commands_release(a->program, lock);
}

static void use_lock(struct act *a)
{
    const unsigned kind = plan_below(3);
    if (kind == 0)
        lock_commands_take(a->program, "", any_lock(a), false);
    else
        lock_commands_test(a->program, any_lock(a));
}

static void poll_lock(const struct act *a, struct plan_program *p, unsigned count)
{
    const struct planned_lock lock = {a->cast->family, POLL_FD, .is_exclusive = true};
    for (; count > 0; count--) {
        plan_step(p, "open %u %s O_RDWR", POLL_FD, fence_lock_paths[0]);
        if (plan_chance(2))
            lock_commands_take(p, "&& ", lock, false);
        plan_step(p, "close %u", POLL_FD);
    }
}

/* ---- Threads ---- */

/* NULL: it has had one. Two might use one descriptor's number at once. */
static struct plan_program *start_thread(struct act *a)
{
    const bool has_had_one = a->player->has_thread;
    a->player->has_thread = true;
    return has_had_one ? NULL : plan_child(a->program, "thread");
}

/* A standby: one thread polls the lock, while the other one works. */
static void poll_beside_writes(struct act *a)
{
    struct plan_program *thread = a->phase >= PHASE_BACK ? start_thread(a) : NULL;
    for (unsigned count = thread ? MOST_POLLS : 1; count > 0; count--)
        fence_acts_write(a->program);
    if (thread)
        poll_lock(a, thread, MOST_POLLS);
}

/* Others act while the search for this write waits. */
static void write_slowly(struct act *a)
{
    plan_step(a->program, "block %ums", PLAN_ONE_OF(5, 40));
    fence_acts_write(a->program);
}

/* The write may still wait when its lock is let go. */
static void write_in_thread(struct act *a)
{
    struct plan_program *thread = start_thread(a);
    fence_acts_write(thread ? thread : a->program);
    plan_step(a->program, "sleep %uus", plan_any_us(100 * MS));
    if (plan_chance(2))
        close_lock(a);
    else
        unlock(a);
}

/* ---- Processes ---- */

static struct player *fork_player(struct act *a, struct player *parent)
{
    if (a->cast->count == ACT_MOST_PLAYERS)
        return NULL;
    struct player *child = &a->cast->players[a->cast->count++];
    *child = (struct player){plan_child(parent->program, "fork"), parent->lock_fds,
                             .file = parent->file};
    if (plan_chance(3))
        plan_step(child->program, "setsid");
    if (a->phase == PHASE_SETUP &&
        plan_chance(2)) /* or one file has too many writers for the oracle */
        open_log(child->program);
    for (unsigned i = 0; i < LOCK_FDS && parent->lock_fds; i++) {
        if (!(child->lock_fds >> i & 1) || plan_chance(2))
            continue;
        plan_step(child->program, "close %u", ACT_FIRST_LOCK_FD + i);
        child->lock_fds &= ~(1u << i);
    }
    return child;
}

static void fork_child(struct act *a)
{
    fork_player(a, a->player);
}

/* `system("job &")`, or a daemon's double fork. */
static void fork_orphan(struct act *a)
{
    struct player *middle = fork_player(a, a->player);
    if (middle && fork_player(a, middle))
        middle->has_ended = true;
}

static void go_into_background(struct act *a)
{
    if (plan_chance(2))
        open_truncated(a);
    a->player->has_ended = fork_player(a, a->player) != NULL;
}

static void exit_now(struct act *a)
{
    a->player->has_ended = a->phase != PHASE_SETUP;
}

static void execute(struct act *a)
{
    plan_step(a->program, "exec");
}

static struct player *find_other(const struct act *a)
{
    struct player *other = &a->cast->players[plan_below(a->cast->count)];
    return other == a->player || other->has_ended ? NULL : other;
}

static void kill_other(struct act *a)
{
    const struct player *victim = a->phase == PHASE_SETUP ? NULL : find_other(a);
    if (victim)
        plan_step(a->program, "kill %s", victim->program->name);
}

static void pass(struct plan_program *sender, unsigned fd, struct plan_program *receiver,
                 unsigned new_fd)
{
    const unsigned socket = plan_below(KERNEL_SOCKETS);
    plan_step(sender, "send %u %u", socket, fd);
    plan_step(receiver, "alarm 12s");
    plan_step(receiver, "receive %u %u", socket, new_fd);
    plan_step(receiver, "alarm 0s");
}

/* The receiver may have been searched before. */
static void pass_lock(struct act *a)
{
    struct player *receiver = find_other(a);
    if (!receiver)
        return;
    if (plan_chance(2))
        fence_acts_write(receiver->program);
    pass(a->program, any_lock(a).fd, receiver->program, ACT_FIRST_LOCK_FD + 1);
    fence_acts_write(receiver->program);
    receiver->lock_fds |= 1u << 1;
}

void fence_acts_finish(struct plan_program *p)
{
    fence_acts_write(p);
    plan_step(p, "close %u", TRUNCATED_FD);
}

void fence_acts_truncate(struct cast *cast, struct player *player)
{
    struct act a = {cast, player, player->program, PHASE_BEFORE};
    const struct player *receiver = plan_chance(4) ? find_other(&a) : NULL;
    open_truncated(&a);
    if (receiver)
        pass(a.program, TRUNCATED_FD, receiver->program, TRUNCATED_FD);
    else if (plan_chance(3))
        player->has_ended = fork_player(&a, player) != NULL;
}

/* ---- The table ---- */

static void (*const acts[])(struct act *a) = {
    change_by_path, open_truncated, finish_truncated,   lock_again,         lock_other_file,
    close_lock,     unlock,         use_lock,           poll_beside_writes, write_in_thread,
    fork_child,     fork_orphan,    go_into_background, exit_now,           execute,
    kill_other,     pass_lock,      pass_lock,          unlock_part,        write_slowly,
};

/* The families are mostly founded at the start, and their locks kept until the silence. */
static bool is_in_order(void (*act)(struct act *a), enum phase phase)
{
    const bool lets_go = act == close_lock || act == unlock || act == write_in_thread;
    return !(lets_go && phase == PHASE_SETUP);
}

void fence_acts_add(struct cast *cast, struct player *player, enum phase phase)
{
    void (*act)(struct act * a) = acts[swarm_member(cast->acts)];
    if (phase == PHASE_SETUP && plan_chance(2))
        act = plan_chance(3) ? fork_orphan : plan_chance(3) ? lock_other_file : fork_child;
    else if (plan_chance(4) || !is_in_order(act, phase))
        act = write_log;
    act(&(struct act){cast, player, player->program, phase});
}

static const char *const obstacles[] = {"hide closed", "hide unlisted", "hide foreign",
                                        "pad 100",     "pad 300",       "block 9s"};

void fence_acts_begin(struct cast *cast)
{
    *cast = (struct cast){.node = (int)plan_below(NODES), .lock_files = ACT_LOCK_FILES};
    cast->family = plan_below(FAMILIES);
    cast->idle_one_in = PLAN_ONE_OF(2, 2, 4);
    cast->acts = swarm_subset(sizeof(acts) / sizeof(acts[0]));
    const unsigned obstacle_one_in = PLAN_ONE_OF(0, 0, 2);
    const unsigned obstacle = plan_below(sizeof(obstacles) / sizeof(obstacles[0]));
    const bool shares_lock = plan_chance(4);
    for (unsigned i = 0; i < ACT_LOCK_FILES; i++)
        plan_line("file %s \"\"", fence_lock_paths[i]);
    plan_line("file shared old");
    for (unsigned count = 2 + plan_below(2); cast->count < count; cast->count++) {
        struct player *player = &cast->players[cast->count];
        struct plan_program *p = plan_program(cast->node, NULL);
        if (plan_chance(3)) { /* a job of a shell, which leads the session */
            struct plan_program *shell = p;
            p = plan_child(shell, "fork");
            plan_step(shell, "after end");
        }
        *player = (struct player){p, .file = cast->count && plan_chance(2) ? 1 : 0};
        if (plan_chance(obstacle_one_in))
            plan_step(p, "%s", obstacles[obstacle]);
        open_log(p);
        if (cast->count == 0 || player->file || (shares_lock && plan_chance(2)))
            open_lock(&(struct act){cast, player, p, PHASE_SETUP}, 0, player->file,
                      !shares_lock && !player->file);
    }
    if (plan_chance(20))
        plan_step(cast->players[0].program, "make-ephemeral %s", lock_commands_new_file());
}
