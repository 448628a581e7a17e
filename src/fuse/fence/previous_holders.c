/* SPDX-License-Identifier: MIT */
#include "fuse/fence/previous_holders.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/array_items.h"

static void add_lock(void *dead_locks, const char *path, dev_t device,
                     const struct lock_record_entry *entry)
{
    struct dead_lock *lock = array_add(struct dead_lock, dead_locks);
    *lock = (struct dead_lock){.entry = *entry, .device = device};
    snprintf(lock->record, sizeof(lock->record), "%s", path);
}

struct array previous_holders_load(const char *mountpoint)
{
    struct array dead_locks = {0};
    lock_record_read_earlier(mountpoint, add_lock, &dead_locks);
    return dead_locks;
}

/* The next mount with that device number removes the record. */
struct array previous_holders_copy(const struct array *dead_locks)
{
    struct array copy = {0};
    const char *record = "";
    bool exists = false;
    array_for_each (const struct dead_lock, lock, dead_locks) {
        if (strcmp(record, lock->record) != 0)
            exists = access(lock->record, F_OK) == 0;
        record = lock->record;
        if (exists)
            array_append(&copy, lock, sizeof(*lock));
    }
    return copy;
}

static bool is_of(const struct dead_lock *lock, uint64_t ino)
{
    return ino == lock->entry.nodeid || ino == lock->entry.ino;
}

bool previous_holders_had_locked(const struct array *dead_locks, uint64_t ino)
{
    array_for_each (const struct dead_lock, lock, dead_locks)
        if (is_of(lock, ino))
            return true;
    return false;
}

bool previous_holders_concern(const struct array *dead_locks, struct file_id file)
{
    array_for_each (const struct dead_lock, lock, dead_locks)
        if (is_of(lock, file.ino) && file_id_may_be_on(file, lock->device))
            return true;
    return false;
}

/* ---- The rule ---- */

/* In execve(2) a dead mount shows no device, and the search for holders must not miss one. */
static bool matches(const struct dead_lock *lock, const struct descriptors *list, int i)
{
    const struct descriptor *d = &list->items[i];
    return is_of(lock, d->file.ino) && (uint32_t)(d->flags & O_ACCMODE) == lock->entry.access &&
           (d->file.device == lock->device || (list->executes && !d->file.device));
}

bool previous_holders_held(struct process_table *t, const struct dead_lock *lock, pid_t thread,
                           bool with_mappings, int *number)
{
    const struct descriptors *list = process_table_descriptors(t, thread, DESCRIPTORS_ALL);
    for (int i = 0; i < list->count; i++) {
        if (matches(lock, list, i)) {
            *number = list->items[i].number;
            return true;
        }
    }
    const struct maps *maps =
        with_mappings && lock->entry.access != O_WRONLY ? process_table_maps(t, thread) : NULL;
    for (int i = 0; maps && i < maps->count; i++)
        if (is_of(lock, maps->items[i].file.ino) && maps->items[i].file.device == lock->device)
            return true;
    return false;
}

/* ---- All holders ---- */

struct search {
    struct process_table *table;
    const struct array *dead_locks;
    struct array *found;
    struct previous_holder heir; /* one whose parent is a holder too */
};

/* One of the files whose locks it held; or 0. */
static uint64_t find_dead_lock(const struct search *s, pid_t process)
{
    const pid_t thread = process_table_live_thread(s->table, process);
    int number;
    array_for_each (const struct dead_lock, lock, s->dead_locks)
        if (previous_holders_held(s->table, lock, thread, true, &number))
            return lock->entry.ino;
    return 0;
}

static void add_if_holder(void *ctx, pid_t process)
{
    struct search *s = ctx;
    const struct previous_holder holder = {process, find_dead_lock(s, process)};
    if (!holder.ino)
        return;
    if (find_dead_lock(s, process_table_parent(s->table, process)))
        s->heir = holder;
    else
        *array_add(struct previous_holder, s->found) = holder;
}

/*
 * Twice, because a holder may fork and exit during a search. The table still shows a parent that
 * has exited before it was listed, so then its heir stands for it.
 */
bool previous_holders_find(struct process_table *t, const struct array *dead_locks,
                           struct array *found)
{
    struct search s = {.table = t, .dead_locks = dead_locks, .found = found};
    bool is_listed = false;
    for (int i = 0; i < 2 && !found->bytes; i++)
        is_listed = process_source_list(add_if_holder, &s);
    if (!found->bytes && s.heir.process)
        *array_add(struct previous_holder, found) = s.heir;
    return is_listed;
}
