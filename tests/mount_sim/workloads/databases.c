/* SPDX-License-Identifier: MIT */
/*
 * databases.c - connections that lock as SQLite does, with a rollback journal or in WAL mode.
 *
 * They map nothing: the log of WAL mode is a plain file here. Some also do what SQLite does not,
 * and wait for a byte of the -shm file, give up its users' byte alone, or lock from several
 * threads.
 */
#include "machine/clock.h"
#include "machine/daemon.h"
#include "store/locks/wal_bytes.h"
#include "workloads/lock_commands.h"
#include "workloads/workloads.h"

enum { DATABASE_FD = 3, SHARED_MEMORY_FD, DATA_FD, TRUNCATED_FD };

/* SQLite's os_unix.c and wal.c have these. */
enum { PENDING_BYTE = 0x40000000, RESERVED_BYTE, SHARED_FIRST, SHARED_SIZE = 510 };
enum { WRITER_BYTE = WAL_FIRST_BYTE, FIRST_READER_BYTE = WAL_FIRST_BYTE + 3, READER_BYTES = 2 };

static struct seed_choices {
    uint64_t acts;
    unsigned pause_us;
    bool falls_back, lapses;
} seed;

static struct planned_lock bytes(unsigned fd, bool is_exclusive, unsigned start, unsigned length)
{
    return (struct planned_lock){FAMILY_PROCESS, fd, is_exclusive, start, length};
}

static void pause_for_a_while(struct plan_program *p)
{
    plan_step(p, "sleep %uus", plan_any_us(seed.pause_us));
    plan_weak_spot(p);
}

/* With `fallback`, a read may be stale, which the oracle of files does not allow. */
static void read_data(struct plan_program *p)
{
    if (seed.falls_back)
        return;
    plan_step(p, "&& seek %u 0", DATA_FD);
    plan_step(p, "&& read %u 8", DATA_FD);
}

static void write_data(struct plan_program *p)
{
    plan_step(p, "&& seek %u 0", DATA_FD);
    plan_weak_spot(p);
    plan_step(p, "&& write %u %s", DATA_FD, plan_token());
}

/* ---- With a rollback journal ---- */

static void add_journal_transaction(struct plan_program *p)
{
    lock_commands_take(p, "", bytes(DATABASE_FD, false, PENDING_BYTE, 1), false);
    lock_commands_take(p, "&& ", bytes(DATABASE_FD, false, SHARED_FIRST, SHARED_SIZE), false);
    read_data(p);
    if (plan_chance(2)) {
        lock_commands_take(p, "&& ", bytes(DATABASE_FD, true, RESERVED_BYTE, 1), false);
        lock_commands_take(p, "&& ", bytes(DATABASE_FD, true, PENDING_BYTE, 1), false);
        lock_commands_take(p, "&& ", bytes(DATABASE_FD, true, SHARED_FIRST, SHARED_SIZE), false);
        write_data(p);
        lock_commands_take(p, "&& ", bytes(DATABASE_FD, false, SHARED_FIRST, SHARED_SIZE), false);
    }
    lock_commands_release(p, bytes(DATABASE_FD, false, PENDING_BYTE, 2));
    pause_for_a_while(p);
    lock_commands_release(p, bytes(DATABASE_FD, false, 0, 0));
}

/* ---- In WAL mode ---- */

static struct planned_lock any_wal_bytes(void)
{
    struct planned_lock lock = bytes(SHARED_MEMORY_FD, plan_chance(2), 0, 0);
    lock.start = PLAN_ONE_OF(WRITER_BYTE, WRITER_BYTE, FIRST_READER_BYTE, FIRST_READER_BYTE + 1);
    lock.length = PLAN_ONE_OF(1, 1, 1, 2, 4);
    return lock;
}

static void query(struct plan_program *p)
{
    const struct planned_lock reader =
        bytes(SHARED_MEMORY_FD, false, FIRST_READER_BYTE + plan_below(READER_BYTES), 1);
    lock_commands_take(p, "", reader, false);
    read_data(p);
    pause_for_a_while(p);
    lock_commands_release(p, reader);
}

static void insert(struct plan_program *p)
{
    const struct planned_lock writer = bytes(SHARED_MEMORY_FD, true, WRITER_BYTE, 1);
    lock_commands_take(p, "", writer, false);
    read_data(p);
    write_data(p);
    if (plan_chance(4))
        plan_step(p, "&& open %u %s O_WRONLY|O_TRUNC", TRUNCATED_FD, lock_commands_new_file());
    pause_for_a_while(p);
    lock_commands_release(p, writer);
}

static void try_bytes(struct plan_program *p)
{
    lock_commands_take(p, "", any_wal_bytes(), false);
}

static void wait_for_bytes(struct plan_program *p)
{
    const struct planned_lock lock = any_wal_bytes();
    lock_commands_take_within(p, lock, PLAN_ONE_OF(10, 200, 3000));
    pause_for_a_while(p);
    lock_commands_release(p, lock);
}

static void release_bytes(struct plan_program *p)
{
    lock_commands_release(p, any_wal_bytes());
}

static void look(struct plan_program *p)
{
    lock_commands_test(p, any_wal_bytes());
    if (plan_chance(2))
        plan_step(p, "list-locks");
}

static void leave_alone(struct plan_program *p)
{
    try_bytes(p);
    lock_commands_release(p, bytes(SHARED_MEMORY_FD, false, WAL_USERS_BYTE, 1));
    if (plan_chance(2))
        lock_commands_release(p, bytes(DATABASE_FD, false, 0, 0));
    pause_for_a_while(p);
}

static void lock_in_thread(struct plan_program *p)
{
    struct plan_program *thread = plan_child(p, "thread");
    wait_for_bytes(thread);
    if (plan_chance(2))
        try_bytes(p);
    else
        leave_alone(p);
    plan_step(p, "wait %s", thread->name);
}

static void (*const acts[])(struct plan_program *p) = {try_bytes, wait_for_bytes, release_bytes,
                                                       look,      leave_alone,    lock_in_thread};

/* The first user locks the users' byte exclusively for a moment. */
static void connect_to_database(struct plan_program *p)
{
    plan_step(p, "open %u db-shm O_RDWR", SHARED_MEMORY_FD);
    if (!plan_chance(4))
        lock_commands_take(p, "&& ", bytes(DATABASE_FD, false, SHARED_FIRST, SHARED_SIZE), false);
    if (plan_chance(3))
        lock_commands_take(p, "", bytes(SHARED_MEMORY_FD, true, WAL_USERS_BYTE, 1), false);
    lock_commands_take(p, "", bytes(SHARED_MEMORY_FD, false, WAL_USERS_BYTE, 1), false);
}

static void add_wal_transaction(struct plan_program *p)
{
    if (seed.acts && plan_chance(2))
        acts[swarm_member(seed.acts)](p);
    else if (plan_chance(2))
        query(p);
    else
        insert(p);
}

/* ---- Connections ---- */

static void add_connection(int node, bool is_wal, unsigned delay_us)
{
    struct plan_program *p = plan_program(node, NULL);
    plan_step(p, "sleep %uus", delay_us);
    plan_step(p, "open %u data O_RDWR", DATA_FD);
    plan_step(p, "open %u db O_RDWR", DATABASE_FD);
    if (is_wal)
        connect_to_database(p);
    for (unsigned count = 2 + plan_below(4); count > 0; count--) {
        plan_weak_spot(p);
        if (is_wal)
            add_wal_transaction(p);
        else
            add_journal_transaction(p);
        if (seed.lapses && count == 2) {
            plan_step(p, "await-at-most 8s n%d %s", node + 1,
                      plan_chance(2) ? "recovers" : "applies LAPSE");
            plan_step(p, "sleep %uus", plan_any_us(SECOND));
        } else if (plan_chance(6)) {
            plan_step(p, "sleep %ums", swarm_length_ms());
        }
        if (is_wal && plan_chance(10))
            connect_to_database(p);
    }
    if (!plan_chance(8))
        return;
    struct plan_program *killer = plan_program(node, NULL);
    plan_step(killer, "await-at-most 5s %s begins write", p->name);
    plan_step(killer, "sleep %uus", plan_any_us(SECOND));
    plan_step(killer, "kill %s", p->name);
}

/* Another node takes the database over, while the connections at home are idle or waiting. */
static void add_takeover(int home)
{
    struct plan_program *p = plan_program((home + 1) % NODES, NULL);
    const char *kind = plan_chance(2) ? "cut" : "mute";
    plan_line("option lock_lease 2s");
    plan_line("fault %s n%d for 5s delayed %uus when n%d commits LOCK #4", kind, home + 1,
              plan_any_us(SECOND), home + 1);
    plan_step(p, "open %u data O_RDWR", DATA_FD);
    plan_step(p, "open %u db O_RDWR", DATABASE_FD);
    plan_step(p, "await-at-most 7s n%d suffers LAPSE", home + 1);
    if (plan_chance(4))
        return;
    connect_to_database(p);
    insert(p);
}

static void generate(void)
{
    const bool is_wal = !plan_chance(5);
    swarm_options();
    seed.acts = plan_chance(3) ? 0 : swarm_subset(sizeof(acts) / sizeof(acts[0]));
    seed.pause_us = PLAN_ONE_OF(5, 50, 500) * MS;
    seed.falls_back = is_wal && plan_chance(6);
    /* Another node might fall back before it has the initial files. */
    const int home = seed.falls_back ? 0 : (int)plan_below(NODES);
    if (seed.falls_back)
        plan_line("option fallback");
    seed.lapses = is_wal && !seed.falls_back && plan_chance(4);
    if (seed.lapses)
        add_takeover(home);
    plan_line("file db \"\"");
    plan_line("file db-shm \"\"");
    plan_line("file data %s", plan_token());
    for (unsigned count = 2 + plan_below(2); count > 0; count--)
        add_connection(is_wal ? home : (int)plan_below(NODES), is_wal, plan_any_us(20 * MS));
    for (unsigned count = seed.falls_back ? 0 : plan_below(3); count > 0; count--) {
        const unsigned delay_us = plan_chance(2) ? plan_any_us(SECOND) : swarm_length_ms() * MS;
        add_connection((int)plan_below(NODES), is_wal, delay_us);
    }
    lock_commands_faults(PLAN_ONE_OF(0, 1, 1, 2, 3));
}

static const char *const reaches[] = {"excuse: lock-is-held", "fence refuses: setlk", NULL};

const struct workload databases_workload = {"databases", generate, reaches};
