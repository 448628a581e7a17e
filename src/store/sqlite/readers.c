/* SPDX-License-Identifier: MIT */
#include "store/sqlite/readers.h"

#include <errno.h>
#include <pthread.h>

#include "base/memory.h"
#include "store/sqlite/waiting.h"

struct readers {
    pthread_mutex_t lock;
    pthread_cond_t given;
    char *path;
    struct sql *idle[READERS_MOST]; /* a stack: the warmest on top */
    unsigned idle_count;
    unsigned open_count;
    bool held;
    bool refuses;
    bool serves_loop; /* a thread that never waits has asked for one */
};

/* No thread looks at the connections while they are held. */
void readers_disconnect(struct readers *r)
{
    for (unsigned i = 0; i < r->idle_count; i++) {
        sql_close(r->idle[i]);
        memory_free(r->idle[i]);
    }
    pthread_mutex_lock(&r->lock);
    r->idle_count = r->open_count = 0;
    pthread_mutex_unlock(&r->lock);
}

void readers_close(struct readers *r)
{
    if (!r)
        return;
    readers_disconnect(r);
    pthread_cond_destroy(&r->given);
    pthread_mutex_destroy(&r->lock);
    memory_free(r->path);
    memory_free(r);
}

/* Its first read opens SQLite's write-ahead log, too. */
static struct sql *open_reader(struct readers *r, int *error)
{
    struct sql *sql = memory_alloc(sizeof(*sql));
    *error = sql_open(sql, r->path, SQLITE_OPEN_READONLY);
    if (*error == 0) {
        *error = sql_exec(sql, "SELECT 1 FROM meta");
        if (*error == 0)
            return sql;
        sql_close(sql);
    }
    memory_free(sql);
    return NULL;
}

int readers_reconnect(struct readers *r)
{
    int error;
    struct sql *sql = open_reader(r, &error);
    pthread_mutex_lock(&r->lock);
    r->idle[0] = sql;
    r->idle_count = r->open_count = sql ? 1 : 0;
    pthread_mutex_unlock(&r->lock);
    return error;
}

int readers_open(struct readers **out, const char *path)
{
    struct readers *r = memory_zalloc(sizeof(*r));
    pthread_mutex_init(&r->lock, NULL);
    pthread_cond_init(&r->given, NULL);
    r->path = memory_strdup(path);
    *out = r;
    return readers_reconnect(r);
}

/*
 * An idle one; NULL: one may be opened, and is counted already. The last idle one is left to a
 * thread that never waits: it cannot open one, and would queue a cached query behind the slow ones.
 */
static struct sql *take_idle(struct readers *r, bool may_open, int *error)
{
    struct sql *sql = NULL;
    pthread_mutex_lock(&r->lock);
    while (!r->refuses &&
           (r->held || (r->idle_count == 0 && (!may_open || r->open_count == READERS_MOST))))
        pthread_cond_wait(&r->given, &r->lock);
    unsigned left = r->serves_loop && may_open && r->open_count < READERS_MOST ? 1 : 0;
    *error = r->refuses ? -EIO : 0;
    if (*error == 0 && r->idle_count > left)
        sql = r->idle[--r->idle_count];
    else if (*error == 0)
        r->open_count++;
    pthread_mutex_unlock(&r->lock);
    return sql;
}

static void count_off(struct readers *r)
{
    pthread_mutex_lock(&r->lock);
    r->open_count--;
    pthread_cond_broadcast(&r->given);
    pthread_mutex_unlock(&r->lock);
}

/* Without waiting for one, nor opening it. */
static struct sql *take_at_once(struct readers *r, int *error)
{
    pthread_mutex_lock(&r->lock);
    r->serves_loop = true;
    bool found = !r->held && r->idle_count;
    struct sql *sql = found ? r->idle[--r->idle_count] : NULL;
    pthread_mutex_unlock(&r->lock);
    *error = found ? 0 : -EAGAIN;
    return sql;
}

/* No descriptor is left, or the file was removed: those that are open do still. */
static bool may_share(int error)
{
    return error == -EMFILE || error == -ENFILE || error == -ENOENT;
}

struct sql *readers_take(struct readers *r, int *error)
{
    if (!waiting_is_allowed())
        return take_at_once(r, error);
    struct sql *sql = take_idle(r, true, error);
    if (sql || *error)
        return sql;
    sql = open_reader(r, error);
    if (sql)
        return sql;
    count_off(r);
    return may_share(*error) ? take_idle(r, false, error) : NULL;
}

void readers_give(struct readers *r, struct sql *sql)
{
    pthread_mutex_lock(&r->lock);
    r->idle[r->idle_count++] = sql;
    pthread_cond_broadcast(&r->given);
    pthread_mutex_unlock(&r->lock);
}

void readers_hold(struct readers *r)
{
    pthread_mutex_lock(&r->lock);
    r->held = true;
    while (r->idle_count < r->open_count)
        pthread_cond_wait(&r->given, &r->lock);
    pthread_mutex_unlock(&r->lock);
}

void readers_refuse(struct readers *r)
{
    pthread_mutex_lock(&r->lock);
    r->refuses = true;
    pthread_cond_broadcast(&r->given);
    pthread_mutex_unlock(&r->lock);
}

void readers_let_go(struct readers *r)
{
    pthread_mutex_lock(&r->lock);
    r->held = r->refuses = false;
    pthread_cond_broadcast(&r->given);
    pthread_mutex_unlock(&r->lock);
}
