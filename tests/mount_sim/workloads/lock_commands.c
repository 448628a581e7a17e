/* SPDX-License-Identifier: MIT */
#include "workloads/lock_commands.h"

#include <stdio.h>

#include "workloads/restart_faults.h"

static const char *const commands[][3] = {
    [FAMILY_PROCESS] = {"F_SETLK", "F_SETLKW", "F_GETLK"},
    [FAMILY_OPEN_FILE] = {"F_OFD_SETLK", "F_OFD_SETLKW", "F_OFD_GETLK"},
};

enum { TRIES, WAITS, TESTS };

static const char *type_of(struct planned_lock lock)
{
    return lock.is_exclusive ? "F_WRLCK" : "F_RDLCK";
}

void lock_commands_take(struct plan_program *p, const char *condition, struct planned_lock lock,
                        bool waits)
{
    if (lock.family == FAMILY_FLOCK)
        plan_step(p, "%sflock %u %s%s", condition, lock.fd,
                  lock.is_exclusive ? "LOCK_EX" : "LOCK_SH", waits ? "" : "|LOCK_NB");
    else
        plan_step(p, "%sfcntl %u %s %s %u %u", condition, lock.fd,
                  commands[lock.family][waits ? WAITS : TRIES], type_of(lock), lock.start,
                  lock.length);
}

void lock_commands_release(struct plan_program *p, struct planned_lock lock)
{
    if (lock.family == FAMILY_FLOCK)
        plan_step(p, "flock %u LOCK_UN", lock.fd);
    else
        plan_step(p, "fcntl %u %s F_UNLCK %u %u", lock.fd, commands[lock.family][TRIES], lock.start,
                  lock.length);
}

void lock_commands_test(struct plan_program *p, struct planned_lock lock)
{
    const enum lock_family family = lock.family == FAMILY_FLOCK ? FAMILY_PROCESS : lock.family;
    plan_step(p, "fcntl %u %s %s %u %u", lock.fd, commands[family][TESTS], type_of(lock),
              lock.start, lock.length);
}

void lock_commands_take_within(struct plan_program *p, struct planned_lock lock, unsigned ms)
{
    plan_step(p, "alarm %ums", ms);
    lock_commands_take(p, "", lock, true);
    plan_step(p, "alarm 0s");
}

const char *lock_commands_new_file(void)
{
    static char path[PLAN_NAME_BYTES];
    snprintf(path, sizeof(path), "f%s", plan_token());
    plan_line("file %s old", path);
    return path;
}

static const struct aim aims[] = {
    {"proposes LOCK", 4},
    {"proposes AWAIT_LOCK", 6},
    {"proposes UNLOCK", 5},
    {"proposes CANCEL_WAIT", 2},
    {"proposes RESUME_WAIT", 1},
    {"proposes WRITE", 4},
    {"commits LOCK", 4},
    {"commits AWAIT_LOCK", 6},
    {"commits UNLOCK", 5},
    {"applies UNLOCK", 10},
    {"receives SETLKW", 5},
    {"receives INTERRUPT", 2},
    {"receives FLUSH", 10},
    {"receives RELEASE", 10},
    {"suffers LAPSE", 1},
    {"recovers", 2},
    {0},
};

/* Half of the seeds replace no daemon. */
void lock_commands_faults(unsigned count)
{
    const unsigned gaps = plan_chance(2) ? plan_below(count + 1) : 0;
    swarm_faults(count - gaps, swarm_cluster_faults, aims);
    restart_faults_add(gaps, aims);
}
