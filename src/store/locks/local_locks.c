/* SPDX-License-Identifier: MIT */
#include "store/locks/local_locks.h"

#include "base/memory.h"
#include "base/report.h"
#include "store/locks/locks.h"
#include "store/tables/lock.h"
#include "store/tables/schema.h"

enum { SESSION = 1 };

struct local_locks {
    struct sql sql;
};

struct local_locks *local_locks_open(void)
{
    struct local_locks *l = memory_zalloc(sizeof(*l));
    if (sql_open(&l->sql, ":memory:", SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE) != 0 ||
        schema_create(&l->sql, 0) != 0)
        report_fatal("SQLite cannot open an in-memory database; check libsqlite3");
    return l;
}

void local_locks_close(struct local_locks *l)
{
    if (l)
        sql_close(&l->sql);
    memory_free(l);
}

static struct command of_session(const struct command *c)
{
    struct command own = *c;
    own.session = SESSION;
    return own;
}

int local_locks_apply(struct local_locks *l, const struct command *c, bool *fewer)
{
    struct txn t = {.sql = &l->sql};
    struct store_result result = {0};
    struct command own = of_session(c);
    sql_begin(&l->sql, true);
    int status =
        c->op == COMMAND_LOCK ? locks_take(&t, &own, &result) : locks_unlock(&t, &own, &result);
    int error = sql_end(&l->sql);
    *fewer = error == 0 && result.unlocked;
    return error ? error : status;
}

bool local_locks_find(struct local_locks *l, const struct command *lock, struct store_lock *found)
{
    struct command own = of_session(lock);
    return locks_find(&l->sql, &own, found);
}

bool local_locks_last(struct local_locks *l, struct command *lock)
{
    struct lock_row found,
        like = {.ino = lock->ino,
                .kind = lock->mode & COMMAND_LOCK_WHOLE ? LOCK_WHOLE : LOCK_RANGE,
                .session = SESSION,
                .owner = lock->owner};
    if (!lock_table_find(&l->sql, &like, 0, lock->size, &found))
        return false;
    lock->op = COMMAND_LOCK;
    lock->mode = (lock->mode & COMMAND_LOCK_WHOLE) | (found.exclusive ? COMMAND_LOCK_EXCLUSIVE : 0);
    lock->offset = found.first;
    lock->size = found.last;
    lock->pid = (uint32_t)found.pid;
    return true;
}
