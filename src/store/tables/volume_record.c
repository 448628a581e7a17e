/* SPDX-License-Identifier: MIT */
#include "store/tables/volume_record.h"

enum { VERSION = 1 };

static_assert(EFFECT_KINDS == 18, "released clients know no other effect: see LEVEL_FEED");

static const uint8_t number_counts[EFFECT_KINDS] = {
    [EFFECT_ADD] = TREE_INODE_FIELDS,
    [EFFECT_UPDATE] = TREE_INODE_FIELDS,
    [EFFECT_DELETE] = 1,
    [EFFECT_EXPIRED] = 1,
    [EFFECT_WRITE] = 2,
    [EFFECT_RESIZE] = 2,
    [EFFECT_PUNCH] = 3,
    [EFFECT_SET_XATTR] = 1,
    [EFFECT_REMOVE_XATTR] = 1,
    [EFFECT_LINK] = 3,
    [EFFECT_UNLINK] = 2,
    [EFFECT_RENAME] = 4,
    [EFFECT_EMPTIED] = 1,
    [EFFECT_CLASSIFY] = 2,
    [EFFECT_CLOSE] = 1,
    [EFFECT_UNCLOSED] = 2,
    [EFFECT_REWRITE_END] = 3,
};

static void put_number(struct array *out, uint64_t number, size_t width)
{
    struct bytes_writer w = bytes_writer(array_extend(out, width), width);
    bytes_put_le(&w, number, width);
}

void volume_record_put(struct array *out, const struct volume_record *record)
{
    const struct store_volume *v = &record->volume;
    const uint64_t numbers[] = {record->previous, v->changed,    (uint64_t)record->stamp,
                                v->bytes,         v->files,      v->marks,
                                v->quota_bytes,   v->quota_files};
    put_number(out, VERSION, 1);
    put_number(out, v->id, 4);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        put_number(out, numbers[i], 8);
}

bool volume_record_get(struct bytes_reader *r, struct volume_record *record)
{
    struct store_volume *v = &record->volume;
    *v = (struct store_volume){.root = STORE_ROOT_INO};
    uint8_t version = bytes_get_u8(r);
    v->id = bytes_get_u32(r);
    record->previous = bytes_get_u64(r);
    v->changed = bytes_get_u64(r);
    record->stamp = (int64_t)bytes_get_u64(r);
    v->bytes = bytes_get_u64(r);
    v->files = bytes_get_u64(r);
    v->marks = bytes_get_u64(r);
    v->quota_bytes = bytes_get_u64(r);
    v->quota_files = bytes_get_u64(r);
    return !r->bad && version == VERSION && v->changed <= INT64_MAX;
}

void volume_record_put_effect(struct array *out, const struct effect *e)
{
    put_number(out, e->kind, 1);
    put_number(out, e->flags, 1);
    put_number(out, e->node, 8);
    for (int i = 0; i < number_counts[e->kind]; i++)
        put_number(out, e->numbers[i], 8);
    put_number(out, e->name.bytes, 1);
    array_append(out, e->name.text, e->name.bytes);
    put_number(out, e->data_bytes, 4);
    array_append(out, e->data, e->data_bytes);
}

bool volume_record_get_effect(struct bytes_reader *r, struct effect *e)
{
    uint8_t kind = bytes_get_u8(r);
    if (kind == 0 || kind >= EFFECT_KINDS)
        return false;
    *e = (struct effect){.kind = kind};
    e->flags = bytes_get_u8(r);
    e->node = bytes_get_u64(r);
    for (int i = 0; i < number_counts[kind]; i++)
        e->numbers[i] = bytes_get_u64(r);
    e->name.bytes = bytes_get_u8(r);
    e->name.text = (const char *)bytes_take(r, e->name.bytes);
    e->data_bytes = bytes_get_u32(r);
    e->data = bytes_take(r, e->data_bytes);
    return !r->bad && e->numbers[0] > 0 && e->numbers[0] <= INT64_MAX;
}

uint64_t volume_record_growth(struct bytes_reader record)
{
    struct volume_record head;
    struct effect e;
    uint64_t bytes = bytes_left(&record);
    if (!volume_record_get(&record, &head))
        return bytes;
    while (volume_record_get_effect(&record, &e))
        if (e.kind == EFFECT_WRITE)
            bytes += e.numbers[1] % STORE_CHUNK_BYTES;
    return bytes;
}

uint64_t volume_record_ino(const struct store_volume *volume, uint64_t ino)
{
    return ino == volume->root ? STORE_ROOT_INO : ino;
}

void volume_record_inode(const struct store_volume *volume, struct inode *inode)
{
    if (inode->attr.ino == volume->root || inode->dotdot == volume->root)
        inode->dotdot = STORE_ROOT_INO;
    inode->attr.ino = volume_record_ino(volume, inode->attr.ino);
    inode->attr.has_parts = false;
}
