/* SPDX-License-Identifier: MIT */
/* path_index.c - builds the index of tables/paths.h while it is wanted, and drops it. */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "store/sqlite/waiting.h"
#include "store/store_state.h"

/* Under writer_lock, where a transaction may be open: an error here must not fail it. */
static int end_lookup(struct store *s, bool found)
{
    int error = s->writer.error;
    s->writer.error = 0;
    return error ? error : found ? 0 : -ENOENT;
}

int store_next_name(struct store *s, uint64_t ino, struct store_name *name)
{
    int status = -EAGAIN;
    pthread_mutex_lock(&s->writer_lock);
    if (s->paths.state == PATHS_ALL)
        status = end_lookup(s, paths_next_name(&s->writer, ino, name));
    pthread_mutex_unlock(&s->writer_lock);
    return status;
}

int store_dir_path(struct store *s, uint64_t dir, char out[PATH_MAX])
{
    struct path path;
    int status = -EAGAIN;
    pthread_mutex_lock(&s->writer_lock);
    if (s->paths.state == PATHS_ALL)
        status = end_lookup(s, paths_of_dir(&s->writer, dir, &path));
    pthread_mutex_unlock(&s->writer_lock);
    if (status == 0)
        memcpy(out, path.text + path.start, PATH_MAX - path.start);
    return status;
}

/* Makes the table, empty. Outside a transaction. */
static int begin(struct store *s)
{
    int error = paths_create(&s->writer);
    if (error == 0)
        s->paths = (struct paths){.state = PATHS_SOME};
    return error;
}

/* A piece that fails is tried again from where it began. */
static int find_some(struct store *s)
{
    struct store_name filled = s->paths.filled;
    sql_begin(&s->writer, true);
    bool all = paths_fill_some(&s->writer, &filled);
    int error = sql_end(&s->writer);
    if (error)
        return error;
    s->paths.filled = filled;
    if (all)
        s->paths.state = PATHS_ALL;
    return 0;
}

/*
 * Setting temp_store closes the temporary database, which is the only way to free its memory. If
 * that fails, begin() empties the table.
 */
void paths_forget(struct store *s)
{
    if (s->paths.state != PATHS_NONE)
        (void)sql_exec(&s->writer, "PRAGMA temp_store=FILE; PRAGMA temp_store=MEMORY");
    s->paths.state = PATHS_NONE;
    s->events_from = 0;
}

void paths_forget_unwanted(struct store *s)
{
    if (atomic_load(&s->events_wanted))
        return;
    s->events_from = 0;
    if (!atomic_load(&s->paths_wanted))
        paths_forget(s);
}

/* Under writer_lock. A transaction keeps the state that it began with, so an open one is saved. */
static int find_some_more(struct store *s)
{
    if (s->paths.state == PATHS_ALL)
        return 0;
    int error = batch_save_locked(s);
    if (error == 0 && s->paths.state == PATHS_NONE)
        error = begin(s);
    return error ? error : find_some(s);
}

int store_index_paths(struct store *s, bool *complete)
{
    pthread_mutex_lock(&s->writer_lock);
    uint64_t since_us = clock_mono_us();
    atomic_store(&s->paths_wanted, true);
    int error = find_some_more(s);
    *complete = s->paths.state == PATHS_ALL;
    pthread_mutex_unlock(&s->writer_lock);
    if (!*complete)
        clock_sleep_us(clock_mono_us() - since_us); /* leaves the lock to changes */
    return error;
}

void store_release_paths(struct store *s)
{
    atomic_store(&s->paths_wanted, false);
}

void store_end_events(struct store *s)
{
    atomic_store(&s->events_wanted, false);
}

uint64_t store_events_from(const struct store *s)
{
    return atomic_load(&s->events_from);
}

bool store_continue_events(struct store *s, uint64_t from, uint64_t through)
{
    pthread_mutex_lock(&s->writer_lock);
    const bool continues = s->events_from == 0 && store_applied_index(s) == through;
    if (continues)
        s->changes.quiet_after = from - 1;
    pthread_mutex_unlock(&s->writer_lock);
    return continues;
}

int store_start_events(struct store *s, uint64_t *from)
{
    *from = store_events_from(s);
    if (*from && atomic_load(&s->events_wanted))
        return 0;
    if (!waiting_is_allowed())
        return -EAGAIN;
    pthread_mutex_lock(&s->writer_lock);
    uint64_t since_us = clock_mono_us();
    atomic_store(&s->events_wanted, true);
    int error = find_some_more(s);
    if (s->paths.state == PATHS_ALL && s->events_from == 0)
        s->events_from = min_of(s->changes.quiet_after, store_applied_index(s)) + 1;
    *from = s->events_from;
    pthread_mutex_unlock(&s->writer_lock);
    if (*from == 0)
        clock_sleep_us(clock_mono_us() - since_us); /* leaves the lock to changes */
    return error;
}
