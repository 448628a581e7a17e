/* SPDX-License-Identifier: MIT */
#include "store/replica/redo.h"

#include "base/debug_assert.h"
#include "store/replica/withhold.h"
#include "store/tables/volumes.h"
#include "store/tables/withheld.h"

static void refuse(struct txn *t)
{
    if (t->sql->error == 0)
        t->sql->error = -EBADMSG;
}

static bool redo_effects(struct redo *p, struct bytes_reader *r, bool may_begin)
{
    struct effect e;
    bool filters = may_begin || p->t->withholds;
    while (bytes_left(r) > 0 && p->t->sql->error == 0)
        if (!volume_record_get_effect(r, &e) ||
            !(filters ? withhold_or_redo(p, &e, may_begin ? r : NULL) : redo_effect(p, &e)))
            return false;
    return p->written.attr.ino == 0;
}

/* The sizes and names that it counts are those that show. */
static bool update_volume(struct txn *t, const struct store_volume *after)
{
    const struct store_volume *own = volumes_get(t, after->id);
    if (!own)
        return false;
    struct store_volume row = *own;
    row.quota_bytes = after->quota_bytes;
    row.quota_files = after->quota_files;
    volumes_update(t, &row);
    return row.marks == after->marks &&
           (t->withholds || (row.bytes == after->bytes && row.files == after->files));
}

static bool redo(struct txn *t, struct bytes_reader *r, uint64_t self, bool keeps_previous)
{
    struct volume_record record;
    const struct store_volume *after = &record.volume;
    if (!volume_record_get(r, &record))
        return false;
    const struct store_volume *own = volumes_get(t, after->id);
    if (own && after->changed <= t->state.applied_index)
        return true;
    if (!own || own->root != STORE_ROOT_INO || own->changed != record.previous)
        return false;
    struct redo p = {.t = t, .volume = after->id, .self = self};
    t->index = after->changed;
    t->stamp = record.stamp;
    if (!redo_effects(&p, r, keeps_previous && after->marks > 0) || !update_volume(t, after))
        return false;
    t->state.applied_index = t->index;
    t->state.last_stamp = (uint64_t)t->stamp;
    return true;
}

void redo_record(struct txn *t, const struct buf *record, uint64_t self, bool keeps_previous)
{
    debug_assert(sql_applies(t->sql));
    struct bytes_reader r = bytes_reader(record->data, record->bytes);
    t->is_replica = true;
    if (!redo(t, &r, self, keeps_previous))
        refuse(t);
}

/* It counts as part of the last record, since the replica's position must stay. */
void redo_withheld(struct txn *t, uint64_t ino)
{
    debug_assert(sql_applies(t->sql));
    struct store_volume volume = {0};
    bool fits = volumes_read_next(t->sql, &volume);
    struct redo p = {.t = t, .volume = volume.id};
    t->is_replica = true;
    t->index = volume.changed;
    t->stamp = (int64_t)t->state.last_stamp;
    if (ino != STORE_ANY_INO)
        fits = fits && withhold_reveal(&p, ino);
    while (ino == STORE_ANY_INO && fits && t->withholds && t->sql->error == 0)
        fits = withhold_reveal(&p, withheld_any(t->sql));
    if (!fits)
        refuse(t);
}
