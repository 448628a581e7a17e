/* SPDX-License-Identifier: MIT */
#include "store/capture/effects.h"

#include "base/debug_assert.h"
#include "store/apply/change_set.h"
#include "store/apply/session.h"
#include "store/tables/inode.h"
#include "store/tables/volumes.h"

/* Beyond this an entry has no records, and its volumes are copied instead. */
enum { LOG_BYTES = 4 * 1024 * 1024 };

/* An item of the log. A volume's first has no bytes; each other is followed by an encoded effect.
 */
struct item {
    uint32_t volume;
    uint32_t bytes;
    uint64_t previous;
    uint64_t previous_stamp;
};

/* ---- Handing out ---- */

static struct store_volume_change *change_at(const struct effects *effects, size_t at)
{
    return (struct store_volume_change *)(effects->changes.data + at);
}

void effects_clear(struct effects *effects)
{
    for (size_t at = 0; at < effects->changes.bytes; at += sizeof(struct store_volume_change))
        buf_unref(change_at(effects, at)->record);
    effects->log.bytes = effects->changes.bytes = effects->visible_bytes = 0;
    effects->credentials_changed = false;
}

void effects_free(struct effects *effects)
{
    effects_clear(effects);
    array_free(&effects->log);
    array_free(&effects->changes);
}

void effects_notify(const struct effects *effects, const struct store_options *options)
{
    debug_assert(effects->visible_bytes <= effects->changes.bytes);
    if (effects->credentials_changed && options->credentials_changed)
        options->credentials_changed(options->ctx);
    for (size_t at = 0; at < effects->visible_bytes; at += sizeof(struct store_volume_change))
        options->volume_changed(options->ctx, change_at(effects, at));
}

/* ---- The log ---- */

static struct array *log_of(const struct txn *t, const struct store_volume *volume)
{
    bool records = t->changes && t->changes->effects.wanted && volume->credentials > 0;
    return records ? &t->changes->effects.log : NULL;
}

static struct item take_item(const struct array *log, size_t *at)
{
    struct item item;
    memcpy(&item, log->data + *at, sizeof(item));
    *at += sizeof(item) + item.bytes;
    return item;
}

/* Of the items from `at` on. */
static struct buf *make_record(const struct array *log, size_t at,
                               const struct volume_record *record)
{
    struct array bytes = {0};
    volume_record_put(&bytes, record);
    while (at < log->bytes) {
        struct item item = take_item(log, &at);
        if (item.volume == record->volume.id)
            array_append(&bytes, log->data + at - item.bytes, item.bytes);
    }
    struct buf *made = buf_copy(bytes.data, (uint32_t)bytes.bytes);
    array_free(&bytes);
    return made;
}

void effects_end_entry(struct txn *t)
{
    debug_assert(sql_applies(t->sql));
    if (!t->changes)
        return;
    struct effects *effects = &t->changes->effects;
    for (size_t at = 0; at < effects->log.bytes;) {
        struct item item = take_item(&effects->log, &at);
        const struct store_volume *volume = item.bytes ? NULL : volumes_get(t, item.volume);
        if (!volume)
            continue;
        const struct volume_record record = {item.previous, (int64_t)t->state.last_stamp, *volume};
        const struct store_volume_change change = {
            .volume = volume->id,
            .previous = item.previous,
            .index = t->index,
            .previous_stamp = item.previous_stamp,
            .stamp = volume->stamp,
            .marks = volume->marks,
            .record =
                effects->log.bytes > LOG_BYTES ? NULL : make_record(&effects->log, at, &record)};
        array_append(&effects->changes, &change, sizeof(change));
    }
    effects->log.bytes = 0;
}

void effects_note_volume(struct txn *t, const struct store_volume *before)
{
    debug_assert(sql_applies(t->sql));
    struct array *log = log_of(t, before);
    const struct item first = {
        .volume = before->id, .previous = before->changed, .previous_stamp = before->stamp};
    if (log)
        array_append(log, &first, sizeof(first));
}

void effects_note_credentials(struct txn *t)
{
    debug_assert(sql_applies(t->sql));
    if (t->changes)
        t->changes->effects.credentials_changed = true;
}

/* ---- Effects ---- */

/* Notes the change. False: there is no such volume, or its effects are not recorded. */
static bool begin(struct txn *t, uint32_t id, struct store_volume *volume)
{
    const struct store_volume *row = volumes_touch(t, id);
    const struct array *log = row ? log_of(t, row) : NULL;
    if (!log || log->bytes > LOG_BYTES)
        return false;
    *volume = *row;
    return true;
}

static void append(struct txn *t, const struct store_volume *volume, struct effect effect)
{
    struct array *log = log_of(t, volume);
    size_t at = log->bytes;
    effect.node = t->node;
    effect.flags |= t->dropped ? EFFECT_STEP : 0;
    effect.numbers[0] = volume_record_ino(volume, effect.numbers[0]);
    array_extend(log, sizeof(struct item));
    volume_record_put_effect(log, &effect);
    const struct item item = {.volume = volume->id,
                              .bytes = (uint32_t)(log->bytes - at - sizeof(item))};
    memcpy(log->data + at, &item, sizeof(item));
}

void effects_add(struct txn *t, const struct inode *inode, struct effect effect)
{
    struct store_volume volume;
    if (!begin(t, inode->attr.volume, &volume))
        return;
    effect.numbers[0] = inode->attr.ino;
    if (effect.kind == EFFECT_CLASSIFY && change_set_is_partial(t, inode))
        effect.flags = EFFECT_PARTIAL;
    append(t, &volume, effect);
}

void effects_add_row(struct txn *t, enum effect_kind kind, const struct inode *inode)
{
    struct store_volume volume;
    if (!begin(t, inode->attr.volume, &volume))
        return;
    struct effect effect = {.kind = kind, .flags = inode->attr.has_parts ? EFFECT_PARTS : 0};
    struct inode seen = *inode;
    volume_record_inode(&volume, &seen);
    inode_table_to_fields(&seen, effect.numbers);
    append(t, &volume, effect);
}

/* The root's own name is outside the volume, and those of tmpfile.h serve only the rules. */
void effects_add_name(struct txn *t, enum effect_kind kind, uint64_t parent, struct name name,
                      const struct inode *inode, uint64_t cookie)
{
    struct store_volume volume;
    if (parent == 0 || !begin(t, inode->attr.volume, &volume) || inode->attr.ino == volume.root)
        return;
    append(t, &volume,
           (struct effect){.kind = kind,
                           .flags = change_set_is_partial(t, inode) ? EFFECT_PARTIAL : 0,
                           .numbers = {inode->attr.ino, volume_record_ino(&volume, parent), cookie},
                           .name = name});
}

void effects_add_rename(struct txn *t, const struct rename_end *from, const struct rename_end *to,
                        bool exchange, uint64_t cookie)
{
    struct store_volume volume;
    if (!begin(t, from->dir.attr.volume, &volume))
        return;
    uint64_t new_parent = volume_record_ino(&volume, to->dir.attr.ino);
    append(t, &volume,
           (struct effect){.kind = EFFECT_RENAME,
                           .numbers = {from->dir.attr.ino, new_parent, cookie, exchange},
                           .name = from->name,
                           .data = to->name.text,
                           .data_bytes = to->name.bytes});
}

void effects_add_unclosed(struct txn *t, enum store_change_kind kind, uint64_t ino)
{
    struct inode inode;
    if (!t->changes || t->changes->effects.log.bytes == 0 || !tree_get(t, ino, &inode))
        return;
    const struct store_volume *volume = volumes_get(t, inode.attr.volume);
    if (volume && volume->changed == t->index)
        effects_add(t, &inode, (struct effect){.kind = EFFECT_UNCLOSED, .numbers = {0, kind}});
}

void effects_add_rewrite_end(struct txn *t, const struct inode *inode,
                             const struct store_rewrite_end *end)
{
    struct store_volume volume;
    if (!begin(t, inode ? inode->attr.volume : session_volume(t, end->next_session), &volume))
        return;
    append(t, &volume,
           (struct effect){.kind = EFFECT_REWRITE_END,
                           .numbers = {end->attr.ino, end->removed, end->next_session}});
}
