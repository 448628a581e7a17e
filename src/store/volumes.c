/* SPDX-License-Identifier: MIT */
#include "store/volumes.h"

#include "store/apply/confine.h"
#include "store/inode_paths.h"
#include "store/long_query.h"
#include "store/store_state.h"
#include "store/tables/credentials.h"
#include "store/tables/downtimes.h"
#include "store/tables/inode.h"
#include "store/tables/old_levels.h"
#include "store/tables/progress.h"
#include "store/tables/volumes.h"
#include "store/tables/withheld.h"

bool store_is_replica(const struct store *s)
{
    return s->options.replica;
}

void store_keep_previous(struct store *s)
{
    s->keeps_previous = true;
}

bool store_may_withhold(const struct store *s)
{
    return !s->shows_everything;
}

int store_is_stand_in(struct store *s, uint64_t ino, bool *is_stand_in)
{
    int error;
    *is_stand_in = false;
    if (!s->keeps_previous || !store_may_withhold(s))
        return 0;
    struct sql *sql = query_begin_saved(s, &error);
    if (!sql)
        return error;
    *is_stand_in = withheld_any(sql) && withheld_count_stand_ins(sql, ino) > 0;
    return query_end(s, sql, 0);
}

/* A replica has one volume, and its last stamp is that volume's. */
int store_replica_state(struct store *s, struct store_volume_state *out)
{
    int error;
    struct store_state state = {0};
    struct store_volume volume = {0};
    struct sql *sql = query_begin_saved(s, &error);
    if (!sql)
        return error;
    progress_load_state(sql, &state);
    bool found = state.applied_index > 0 && volumes_read_next(sql, &volume);
    *out = (struct store_volume_state){volume.changed, state.last_stamp};
    return query_end(s, sql, found ? 0 : -ENOENT);
}

int store_has_lost(struct store *s, uint64_t stamp)
{
    int error;
    if (store_level(s) < LEVEL_VOLUME_STAMPS)
        return 0;
    struct sql *sql = query_begin_saved(s, &error);
    return sql ? query_end(s, sql, downtimes_contain(sql, stamp)) : error;
}

int store_get_volume(struct store *s, uint32_t id, struct store_volume *volume)
{
    int error;
    if (store_level(s) < LEVEL_VOLUMES)
        return -ENOENT;
    struct sql *sql = query_begin_saved(s, &error);
    return sql ? query_end(s, sql, volumes_read(sql, id, volume) ? 0 : -ENOENT) : error;
}

int store_volume_of(struct store *s, uint64_t ino, struct store_volume *volume)
{
    int error;
    struct inode inode;
    if (store_level(s) < LEVEL_VOLUMES)
        return -ENOENT;
    struct sql *sql = query_begin_saved(s, &error);
    if (!sql)
        return error;
    bool found = inode_table_get(sql, ino, &inode) && inode.attr.volume &&
                 volumes_read(sql, inode.attr.volume, volume);
    return query_end(s, sql, found ? 0 : -ENOENT);
}

uint32_t store_cached_version(const struct store *s)
{
    return s->cached_version;
}

/* ---- Credentials ---- */

int store_list_credentials(struct store *s, store_credential_fn *each, void *ctx)
{
    int error;
    if (store_level(s) < LEVEL_VOLUMES)
        return 0;
    struct sql *sql = query_begin_saved(s, &error);
    if (!sql)
        return error;
    credentials_list(sql, each, ctx);
    return query_end(s, sql, 0);
}

int store_credential_name(struct store *s, uint64_t id, char name[STORE_CREDENTIAL_NAME_BYTES + 1])
{
    int error;
    name[0] = '\0';
    if (store_level(s) < LEVEL_VOLUMES || store_is_replica(s) || !store_is_credential(id))
        return 0;
    struct sql *sql = query_begin_saved(s, &error);
    if (!sql)
        return error;
    credentials_name(sql, id, name);
    return query_end(s, sql, 0);
}

int store_find_volume_lock(struct store *s, uint32_t id, const struct command *lock,
                           struct store_lock *found)
{
    int error;
    struct store_volume volume;
    struct command confined = *lock;
    struct sql *sql = query_begin_saved(s, &error);
    if (!sql)
        return error;
    error = volumes_read(sql, id, &volume) ? confine_lock(sql, &volume, &confined) : -ESTALE;
    error = query_end(s, sql, error);
    return error ? error : store_find_lock(s, &confined, found);
}

/* ---- Paths ---- */

struct listing {
    store_volume_fn *each;
    void *ctx;
};

static int list_volumes(struct sql *sql, void *ctx)
{
    const struct listing *listing = ctx;
    struct store_volume volume = {0};
    struct inode_paths paths;
    inode_paths_init(&paths, sql);
    while (volumes_read_next(sql, &volume))
        inode_paths_add(&paths, volume.root);
    inode_paths_scan(&paths);
    bool is_sound = long_query_commit(sql);
    for (volume.id = 0; is_sound && volumes_read_next(sql, &volume);) {
        const char *path = inode_paths_get(&paths, volume.root, SIZE_MAX);
        listing->each(listing->ctx, &volume, path ? path : "");
    }
    inode_paths_close(&paths);
    return 0;
}

int store_list_volumes(struct store *s, store_volume_fn *each, void *ctx)
{
    if (store_level(s) < LEVEL_VOLUMES)
        return 0;
    return long_query_run(s, list_volumes, &(struct listing){each, ctx});
}

/* ---- The disk space of copies ---- */

/* Sizes include holes, which the whole store does not. */
uint64_t store_copy_bytes(struct store *s, const struct store_volume *volume)
{
    enum { EMPTY_BYTES = 128 * 1024, FILE_BYTES = 512 };
    uint64_t bytes = EMPTY_BYTES + volume->bytes + volume->bytes / 16 + volume->files * FILE_BYTES;
    uint64_t most_bytes = EMPTY_BYTES + store_stored_bytes(s);
    return bytes < most_bytes ? bytes : most_bytes;
}

void store_lend_space(struct store *s, uint64_t bytes)
{
    s->lent_bytes = bytes;
}

struct disk_space store_disk_space(const struct store *s, const char *path)
{
    struct disk_space disk = disk_space(path);
    disk.free_bytes += s->lent_bytes;
    return disk;
}

void store_recall_space(struct store *s)
{
    s->space_recalled = true;
}

bool store_space_was_recalled(struct store *s)
{
    return atomic_exchange(&s->space_recalled, false);
}
