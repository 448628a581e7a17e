/* SPDX-License-Identifier: MIT */
#include "node/history/runs.h"

#include <stdlib.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/map.h"
#include "formats/consul_files.h"
#include "node/history/bulk.h"
#include "node/history/eviction.h"
#include "node/history/renames.h"
#include "node/history/scan.h"
#include "node/history/traces.h"

enum { RUN_BYTES = 32 * 1024, SLICE_BYTES = 4 * 1024 * 1024, MERGE_S = 60 };

static const int64_t second_ns = 1000000000;

/* What a path has in this transaction. */
struct run {
    struct map_link link; /* by the hash of the path */
    const char *path;
    struct array records;
    size_t last;  /* the offset of the last one */
    uint64_t seq; /* of the path's last record or value */
    struct array values;
};

struct writer {
    struct archive *archive;
    struct map runs;
    struct array scratch;
    struct renames renames;
};

static struct record record_at(const struct array *records, size_t offset)
{
    struct record r = {.label = ""};
    struct bytes_reader in = bytes_reader(records->data + offset, records->bytes - offset);
    record_next(&in, &r);
    return r;
}

/* ---- Merging ---- */

static bool is_partial(const struct record_head *h)
{
    return h->kind == RECORD_APPEND || h->kind == RECORD_IN_PLACE;
}

static bool may_merge(const struct record *earlier, const struct record *later)
{
    const struct record_head *last = &earlier->head, *next = &later->head;
    bool made_value = last->kind == RECORD_CREATE || last->kind == RECORD_WRITE;
    if (last->node != next->node || last->after.ino != next->before.ino ||
        last->after.revision != next->before.revision || strcmp(earlier->label, later->label) != 0)
        return false;
    if (next->kind == RECORD_ATTRIB)
        return last->index == next->index && (made_value || last->kind == RECORD_ATTRIB);
    if (next->flags & RECORD_CONTINUES)
        return made_value;
    return is_partial(last) && is_partial(next) && last->uid == next->uid &&
           next->time_ns - last->time_ns < MERGE_S * second_ns;
}

static struct record merge(struct record last, const struct record *next)
{
    if (next->head.index != last.head.index && !(next->head.flags & RECORD_MARKED))
        last.head.flags |= RECORD_TORN;
    if (next->head.kind == RECORD_IN_PLACE)
        last.head.kind = RECORD_IN_PLACE;
    last.head.seq = next->head.seq;
    last.head.index = next->head.index;
    last.head.time_ns = next->head.time_ns;
    last.head.count += is_partial(&next->head) && last.head.count < UINT32_MAX;
    last.head.after = next->head.after;
    last.after = next->after;
    return last;
}

/* ---- Runs ---- */

static bool is_brief(const struct record_head *first, const struct record_head *last)
{
    return first->kind == RECORD_CREATE && last->after.mode == 0 &&
           last->time_ns - first->time_ns < second_ns;
}

static unsigned flags_of(const struct array *records)
{
    if (records->bytes == 0)
        return 0;
    struct record first = record_at(records, 0), r = first;
    record_for_each (&r, records)
        if (r.head.flags & RECORD_SUBTREE)
            return ITEM_SUBTREE;
    if (is_brief(&first.head, &r.head) && traces_suffice(records))
        return ITEM_TRANSIENT | (r.head.kind == RECORD_MOVED_FROM ? ITEM_RENAMED : 0);
    bool deletes = r.head.kind == RECORD_DELETE || r.head.kind == RECORD_EXPIRE;
    if (!deletes)
        return 0;
    return r.head.before.data_bytes >= BULK_LEAST_BYTES ? ITEM_DELETED : ITEM_DELETION;
}

static void put_run(struct writer *w, struct run *run)
{
    unsigned flags = flags_of(&run->records);
    const struct bytes_reader *values = (const void *)run->values.data;
    for (size_t i = 0; i < run->values.bytes / sizeof(*values); i++) {
        struct bytes_reader in = values[i];
        struct record value;
        bool is_deleted = record_next(&in, &value) && (value.head.flags & RECORD_DELETED);
        unsigned class = flags & ITEM_TRANSIENT ? flags : is_deleted ? ITEM_DELETED : 0;
        archive_put(w->archive, ITEM_VALUE | class, values[i].at, bytes_left(&values[i]));
    }
    archive_put(w->archive, flags, run->records.data, run->records.bytes);
    run->records.bytes = run->values.bytes = 0;
}

static int compare_runs(const void *left, const void *right)
{
    const struct run *a = *(struct run *const *)left, *b = *(struct run *const *)right;
    return (a->seq > b->seq) - (a->seq < b->seq);
}

/* In this order. Those that have no values between them go together. */
static void put_runs(struct writer *w, struct run **runs, size_t count)
{
    struct archive_item *items = memory_alloc(count * sizeof(*items));
    size_t waiting = 0;
    for (size_t i = 0; i < count; i++) {
        const struct array *records = &runs[i]->records;
        if (runs[i]->values.bytes) {
            archive_put_runs(w->archive, items, waiting);
            waiting = 0;
            put_run(w, runs[i]);
        } else if (records->bytes) {
            items[waiting++] =
                (struct archive_item){flags_of(records), records->data, records->bytes};
        }
    }
    archive_put_runs(w->archive, items, waiting);
    memory_free(items);
}

/* By id: SQLite then fills one page after another, and writes each once. */
static void put_all(struct writer *w)
{
    size_t count = 0;
    if (w->runs.count == 0)
        return;
    struct run **runs = memory_alloc(w->runs.count * sizeof(struct run *));
    map_for_each (link, &w->runs) {
        runs[count++] = map_entry(link, struct run, link);
        map_remove(&w->runs, link);
    }
    qsort(runs, count, sizeof(struct run *), compare_runs);
    put_runs(w, runs, count);
    for (size_t i = 0; i < count; i++) {
        array_free(&runs[i]->records);
        array_free(&runs[i]->values);
        memory_free(runs[i]);
    }
    memory_free(runs);
}

static struct run *find_run(struct writer *w, const char *path)
{
    uint64_t hash = XXH3_64bits(path, strlen(path));
    for (struct map_link *link = map_find(&w->runs, hash); link; link = map_next(link))
        if (strcmp(map_entry(link, struct run, link)->path, path) == 0)
            return map_entry(link, struct run, link);
    return NULL;
}

static struct run *run_of(struct writer *w, const struct record *r)
{
    struct run *run = find_run(w, r->path);
    if (!run) {
        run = memory_zalloc(sizeof(*run));
        run->path = r->path;
        map_insert(&w->runs, XXH3_64bits(r->path, strlen(r->path)), &run->link);
    }
    run->seq = r->head.seq;
    return run;
}

/* Takes the path's last run out of the archive, if `next` merges into it or makes it transient. */
static void reopen(struct writer *w, struct run *run, const struct record *r)
{
    const struct record_head *next = &r->head;
    struct archive *a = w->archive;
    if (!is_partial(next) && !(next->flags & RECORD_CONTINUES) && next->after.mode)
        return;
    struct scan scan = {.archive = a, .path = run->path, .scope = SCAN_PATH};
    uint64_t id = scan_next(&scan) ? scan.id : 0;
    scan_end(&scan);
    if (!id || !archive_get(a, id, &run->records))
        return;
    struct record first = record_at(&run->records, 0), last = first;
    struct bytes_reader in = bytes_reader(run->records.data, run->records.bytes);
    for (size_t at = 0; record_next(&in, &last); at = run->records.bytes - bytes_left(&in))
        run->last = at;
    if ((may_merge(&last, r) && !renames_since(&w->renames, &last)) || is_brief(&first.head, next))
        archive_remove(a, id);
    else
        run->records.bytes = 0;
}

static void add_change(struct writer *w, const struct record *r, struct bytes_reader encoded)
{
    struct run *run = run_of(w, r);
    if (run->records.bytes == 0)
        reopen(w, run, r);
    struct record last = run->records.bytes ? record_at(&run->records, run->last) : *r;
    if (r->head.flags & RECORD_SUBTREE)
        renames_note(&w->renames, r);
    if (run->records.bytes && may_merge(&last, r) && !renames_since(&w->renames, &last)) {
        struct record merged = merge(last, r);
        w->scratch.bytes = 0;
        record_append(&w->scratch, &merged);
        run->records.bytes = run->last;
        array_append(&run->records, w->scratch.data, w->scratch.bytes);
        return;
    }
    if (run->records.bytes > RUN_BYTES)
        put_run(w, run);
    run->last = run->records.bytes;
    array_append(&run->records, encoded.at, bytes_left(&encoded));
}

/* ---- Records ---- */

/* Consul's sessions are never restored. A rename across their boundary keeps both its records. */
static bool is_of_sessions(const struct record *r)
{
    bool leaves = r->other && *r->other && !consul_is_session_path(r->other);
    return consul_is_session_path(r->path) && !leaves && r->head.kind != RECORD_FORGET;
}

/* `encoded` is where the record stands, and stays until the commit. */
static void add(struct writer *w, struct record *r, struct bytes_reader encoded, uint64_t covered)
{
    struct archive *a = w->archive;
    if (r->head.kind == RECORD_AUTHOR) {
        archive_run(
            a, archive_query(a, "REPLACE INTO author VALUES(?, ?)", "ns", r->head.node, r->path));
        return;
    }
    if (r->head.index <= covered) /* the log is replayed */
        return;
    if (r->head.kind == RECORD_GAP) {
        uint64_t first = r->head.first > covered ? r->head.first : covered + 1;
        archive_add_gap(a, (struct gap){first, r->head.index}, clock_real_ns());
        return;
    }
    if (is_of_sessions(r))
        return;
    r->head.seq = a->next_seq++;
    memcpy((void *)encoded.at, &r->head, sizeof(r->head));
    if (r->head.kind == RECORD_VALUE) {
        if (bytes_left(&encoded) <= a->limit_bytes / 4)
            array_append(&run_of(w, r)->values, &encoded, sizeof(encoded));
        return;
    }
    if (r->head.kind == RECORD_FORGET) {
        const bool only_values = r->head.flags & RECORD_ONLY_VALUES;
        put_all(w);
        if (!eviction_forget(a, r->path, only_values) && only_values)
            return; /* with no record before it, this one would say that they were erased */
    }
    add_change(w, r, encoded);
}

static void evict(struct writer *w)
{
    put_all(w);
    eviction_run(w->archive);
}

/* Where the last request to forget ends. No stop may skip it. */
static const uint8_t *end_of_forgets(const struct array *records)
{
    struct record r;
    struct bytes_reader in = bytes_reader(records->data, records->bytes);
    const uint8_t *end = in.at;
    while (record_next(&in, &r))
        if (r.head.kind == RECORD_FORGET)
            end = in.at;
    return end;
}

/* In slices, so that the file outgrows its limit by little, and the write-ahead log stays short. */
void runs_write(struct archive *a, const struct array *records, uint64_t first, uint64_t last)
{
    struct writer w = {.archive = a};
    struct record r;
    struct bytes_reader in = bytes_reader(records->data, records->bytes);
    const uint8_t *at = in.at, *slice = in.at, *needed = end_of_forgets(records);
    uint64_t covered = a->through, index = 0;
    size_t slice_bytes = a->limit_bytes / 16 < SLICE_BYTES ? a->limit_bytes / 16 : SLICE_BYTES;
    map_init(&w.runs);
    archive_begin(a);
    renames_init(&w.renames, a);
    if (first > covered + 1)
        archive_add_gap(a, (struct gap){covered + 1, first - 1}, clock_real_ns());
    for (; a->error == 0 && record_next(&in, &r); at = in.at) {
        if ((size_t)(at - slice) > slice_bytes) {
            if (at >= needed && index > covered && archive_is_overdue(a)) {
                uint64_t unwritten = r.head.index > index ? index + 1 : index;
                archive_add_gap(a, (struct gap){unwritten, last}, clock_real_ns());
                break;
            }
            evict(&w);
            slice = at;
            if (r.head.index > index && index > covered) { /* an entry is written whole */
                a->through = index;
                archive_commit(a);
                archive_begin(a);
            }
        }
        index = r.head.index > index ? r.head.index : index;
        add(&w, &r, bytes_reader(at, (size_t)(in.at - at)), covered);
    }
    evict(&w);
    a->through = last > covered ? last : covered;
    archive_commit(a);
    map_close(&w.runs);
    renames_free(&w.renames);
    array_free(&w.scratch);
}
