/* SPDX-License-Identifier: MIT */
/*
 * volumes.c - the recent records of the volumes that have credentials.
 *
 * All volumes share one budget. Records are evicted from the volume that holds most, oldest first,
 * so a busy volume cannot keep a quiet one's clients copying. While none holds a large part, those
 * that no client waits for go first; otherwise stale records would crowd out a large new one.
 *
 * A volume's records may have gaps, where the store made none or a snapshot was installed;
 * `previous` tells.
 */
#include <assert.h>

#include "base/number.h"
#include "node/clients/server.h"

enum {
    LARGE_PART_BYTES = SERVER_RECORDS_BYTES / 4,
    EVICTED_BYTES = 256 * 1024, /* at a time, since choosing a volume looks at all of them */
};

static struct record **records_of(const struct volume *v)
{
    return (struct record **)v->records.data;
}

static size_t end_of(const struct volume *v)
{
    return v->records.bytes / sizeof(void *);
}

static size_t cost_bytes(const struct record *r)
{
    return sizeof(*r) + sizeof(void *) + sizeof(*r->data) + r->data->bytes;
}

static void drop_oldest(struct server *s, struct volume *v)
{
    struct record *r = records_of(v)[v->first_record++];
    v->record_bytes -= cost_bytes(r);
    s->record_bytes -= cost_bytes(r);
    buf_unref(r->data);
    memory_free(r);
    if (2 * v->first_record < end_of(v))
        return;
    struct array kept = {0};
    array_append(&kept, records_of(v) + v->first_record,
                 (end_of(v) - v->first_record) * sizeof(void *));
    array_free(&v->records);
    v->records = kept;
    v->first_record = 0;
}

static void drop_all(struct server *s, struct volume *v)
{
    while (v->first_record < end_of(v))
        drop_oldest(s, v);
}

void served_volumes_drop_records(struct server *s)
{
    map_for_each (link, &s->volumes)
        drop_all(s, map_entry(link, struct volume, link));
}

/* ---- Eviction ---- */

/* No connection needs a record up to this index. */
static uint64_t sent_to_all(const struct volume *v)
{
    uint64_t index = UINT64_MAX;
    list_for_each_entry (const struct connection, c, &v->connections, of_volume)
        index = min_of(index, c->copy ? c->item.index : c->position);
    return index;
}

static bool has_record_up_to(const struct volume *v, uint64_t index)
{
    return v->first_record < end_of(v) && records_of(v)[v->first_record]->item.index <= index;
}

/* Frees the oldest record, and then others up to `index`. */
static void evict_from(struct server *s, struct volume *v, uint64_t index)
{
    size_t before_bytes = v->record_bytes;
    do
        drop_oldest(s, v);
    while (has_record_up_to(v, index) && before_bytes - v->record_bytes < EVICTED_BYTES);
}

static void evict(struct server *s)
{
    struct volume *largest = NULL, *largest_sent = NULL;
    map_for_each (link, &s->volumes) {
        struct volume *v = map_entry(link, struct volume, link);
        if (!largest || v->record_bytes > largest->record_bytes)
            largest = v;
        if ((!largest_sent || v->record_bytes > largest_sent->record_bytes) &&
            has_record_up_to(v, sent_to_all(v)))
            largest_sent = v;
    }
    assert(largest);
    if (largest_sent && largest->record_bytes <= LARGE_PART_BYTES)
        evict_from(s, largest_sent, sent_to_all(largest_sent));
    else
        evict_from(s, largest, UINT64_MAX);
}

/* ---- Changes ---- */

static void add_record(struct server *s, struct volume *v, const struct store_volume_change *change)
{
    struct record *r = memory_alloc(sizeof(*r));
    *r = (struct record){.item = {.partial = change->marks > 0,
                                  .previous = change->previous,
                                  .index = change->index,
                                  .bytes = change->record->bytes},
                         .previous_stamp = change->previous_stamp,
                         .outside = v->outside,
                         .data = buf_ref(change->record)};
    array_append(&v->records, &r, sizeof(void *));
    v->record_bytes += cost_bytes(r);
    s->record_bytes += cost_bytes(r);
    while (s->record_bytes > SERVER_RECORDS_BYTES)
        evict(s);
}

void served_volumes_advance(struct server *s, struct volume *v, uint64_t changed, uint64_t stamp)
{
    if (changed <= v->changed)
        return;
    v->changed = changed;
    v->stamp = stamp;
    if (!list_is_linked(&v->dirty) && !list_is_empty(&v->connections))
        list_push_back(&s->dirty, &v->dirty);
}

void served_volumes_note_change(struct server *s, const struct store_volume_change *change)
{
    struct volume *v = served_volumes_find(s, change->volume);
    if (v) {
        v->outside += change->index - change->previous - 1;
        v->is_partial = change->marks > 0;
    }
    if (v && change->record && change->record->bytes <= FEED_RECORD_BYTES)
        add_record(s, v, change);
    if (v)
        served_volumes_advance(s, v, change->index, change->stamp);
    buf_unref(change->record);
}

static const struct record *record_after(const struct volume *v, uint64_t position)
{
    size_t low = v->first_record, high = end_of(v);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (records_of(v)[middle]->item.index <= position)
            low = middle + 1;
        else
            high = middle;
    }
    return low < end_of(v) ? records_of(v)[low] : NULL;
}

const struct record *served_volumes_next_record(const struct volume *v, uint64_t position)
{
    const struct record *r = record_after(v, position);
    return r && position > 0 && r->item.previous <= position ? r : NULL;
}

uint64_t served_volumes_lag(const struct volume *v, uint64_t position)
{
    const struct record *r = record_after(v, position);
    if (!r)
        return v->changed > position ? v->changed - position : 0;
    uint64_t before = r->item.previous > position ? r->item.previous - position : 0;
    uint64_t after = v->changed - r->item.index - (v->outside - r->outside);
    return before + 1 + after;
}

/* ---- The volumes ---- */

struct volume *served_volumes_find(const struct server *s, uint32_t id)
{
    return map_entry(map_find(&s->volumes, id), struct volume, link);
}

struct volume *served_volumes_add(struct server *s, uint32_t id)
{
    struct volume *v = memory_zalloc(sizeof(*v));
    list_init(&v->connections);
    list_init(&v->copies);
    map_insert(&s->volumes, id, &v->link);
    return v;
}

void served_volumes_remove(struct server *s, struct volume *v)
{
    assert(list_is_empty(&v->connections));
    drop_all(s, v);
    copies_expire(s, v, true);
    list_unlink(&v->dirty);
    list_unlink(&v->wanted);
    map_remove(&s->volumes, &v->link);
    array_free(&v->records);
    memory_free(v);
}
