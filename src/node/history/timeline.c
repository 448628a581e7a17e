/* SPDX-License-Identifier: MIT */
#include "node/history/timeline.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#include "base/escape.h"
#include "node/history/traces.h"

enum { SAVE_LINES = 16, SAVE_S = 10 };

static const char *const kinds[] = {
    [RECORD_CREATE] = "create",     [RECORD_WRITE] = "write",
    [RECORD_APPEND] = "append",     [RECORD_IN_PLACE] = "modify",
    [RECORD_ATTRIB] = "attrib",     [RECORD_DELETE] = "delete",
    [RECORD_EXPIRE] = "expire",     [RECORD_MOVED_FROM] = "moved_from",
    [RECORD_MOVED_TO] = "moved_to", [RECORD_EXCHANGE] = "exchange",
    [RECORD_FORGET] = "forget",     [RECORD_DROPPED] = "dropped",
    [RECORD_GAP] = "gap",
};

struct line {
    struct record_head head;
    uint64_t run;
    bool is_above; /* it is of a directory above the path */
    char *path;    /* followed by the other path */
};

/* The newest `wanted` lines up to the index `newest`, and all others of their oldest index. */
struct lines {
    struct archive *archive;
    uint64_t wanted;
    uint64_t newest;
    uint64_t oldest; /* lines before it are not needed */
    bool has_more;   /* there are some */
    struct array array;
    size_t count;
    size_t trimmed_count;
};

static struct line *line_at(const struct lines *lines, size_t i)
{
    return (struct line *)lines->array.data + i;
}

/* ---- Collecting ---- */

static int compare_lines(const void *a, const void *b)
{
    const struct record_head *x = &((const struct line *)a)->head;
    const struct record_head *y = &((const struct line *)b)->head;
    if (x->index != y->index)
        return x->index < y->index ? 1 : -1;
    return (x->seq < y->seq) - (x->seq > y->seq);
}

static void trim(struct lines *lines)
{
    if (lines->count)
        qsort(lines->array.data, lines->count, sizeof(struct line), compare_lines);
    if (lines->count >= lines->wanted)
        lines->oldest = line_at(lines, lines->wanted - 1)->head.index;
    while (lines->count && line_at(lines, lines->count - 1)->head.index < lines->oldest) {
        memory_free(line_at(lines, --lines->count)->path);
        lines->has_more = true;
    }
    lines->array.bytes = lines->count * sizeof(struct line);
    lines->trimmed_count = lines->count;
}

static void add_line(struct lines *lines, const struct record *r, uint64_t run, bool is_above)
{
    size_t path_bytes = strlen(r->path) + 1, other_bytes = strlen(r->other) + 1;
    struct line line = {r->head, run, is_above, memory_alloc(path_bytes + other_bytes)};
    memcpy(line.path, r->path, path_bytes);
    memcpy(line.path + path_bytes, r->other, other_bytes);
    array_append(&lines->array, &line, sizeof(line));
    lines->count++;
    if (lines->count >= lines->wanted && lines->count >= 2 * lines->trimmed_count)
        trim(lines);
}

static void add_runs(struct lines *lines, const char *path, enum archive_scope scope)
{
    struct archive *a = lines->archive;
    struct array records = {0};
    struct record r;
    bool is_above = scope == SCOPE_PATH_SUBTREES;
    sqlite3_stmt *s = archive_list(a, path, scope);
    while (archive_step(a, s)) {
        uint64_t run = archive_number(s, 0);
        if (archive_number(s, 1) < lines->oldest || !archive_get(a, run, &records)) {
            lines->has_more = true;
            break;
        }
        for (struct bytes_reader in = bytes_reader(records.data, records.bytes);
             record_next(&in, &r);)
            if (r.head.index <= lines->newest && (!is_above || (r.head.flags & RECORD_SUBTREE)))
                add_line(lines, &r, run, is_above);
    }
    sqlite3_reset(s);
    array_free(&records);
}

static void add_gaps(struct lines *lines)
{
    sqlite3_stmt *s = archive_query(
        lines->archive, "SELECT first, last, time_ns FROM gap WHERE first<=?", "n", lines->newest);
    while (archive_step(lines->archive, s)) {
        uint64_t last = archive_number(s, 1);
        const struct record gap = {.head = {.kind = RECORD_GAP,
                                            .first = archive_number(s, 0),
                                            .index = last < lines->newest ? last : lines->newest,
                                            .seq = UINT64_MAX,
                                            .time_ns = (int64_t)archive_number(s, 2),
                                            .uid = RECORD_NO_USER},
                                   .path = "",
                                   .other = ""};
        add_line(lines, &gap, 0, true);
    }
}

static void collect(struct lines *lines, const char *path, enum archive_scope scope)
{
    char above[PATH_MAX];
    add_runs(lines, path, scope);
    snprintf(above, sizeof(above), "%s", path);
    for (char *slash; (slash = strrchr(above, '/'));) {
        *slash = '\0';
        add_runs(lines, above, SCOPE_PATH_SUBTREES);
    }
    trim(lines);
}

static void free_lines(struct lines *lines)
{
    for (size_t i = 0; i < lines->count; i++)
        memory_free(line_at(lines, i)->path);
    array_free(&lines->array);
}

/* ---- Text ---- */

void timeline_add_text(struct array *text, const char *format, ...)
{
    char piece[256];
    va_list args;
    va_start(args, format);
    vsnprintf(piece, sizeof(piece), format, args);
    va_end(args);
    array_append(text, piece, strlen(piece));
}

void timeline_add_escaped(struct array *text, const void *data, size_t bytes)
{
    escape_encode(array_extend(text, escape_length(data, bytes)), data, bytes);
}

void timeline_add_path(struct array *text, const char *path, bool is_dir)
{
    timeline_add_escaped(text, path, strlen(path));
    if (is_dir || !path[0])
        array_append(text, "/", 1);
}

static void print_time(struct array *text, int64_t time_ns)
{
    char date[32] = "";
    struct tm tm;
    time_t seconds = time_ns / 1000000000;
    if (gmtime_r(&seconds, &tm))
        strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &tm);
    timeline_add_text(text, "%s.%03dZ ", date, (int)(time_ns % 1000000000 / 1000000));
}

static void print_node(struct archive *a, struct array *text, uint64_t node)
{
    size_t bytes = text->bytes;
    sqlite3_stmt *s = archive_query(a, "SELECT name FROM author WHERE node=?", "n", node);
    while (archive_step(a, s)) {
        const void *name = sqlite3_column_blob(s, 0);
        timeline_add_escaped(text, name, (size_t)sqlite3_column_bytes(s, 0));
    }
    timeline_add_text(text, text->bytes == bytes ? "- " : " ");
}

static void print_line(struct archive *a, struct array *text, const struct line *line)
{
    const struct record_head *h = &line->head;
    const struct record_version *version = h->after.mode ? &h->after : &h->before;
    const char *other = line->path + strlen(line->path) + 1;
    timeline_add_text(text, "%" PRIu64 " ", h->index);
    print_time(text, h->time_ns);
    print_node(a, text, h->node);
    timeline_add_text(text, h->uid == RECORD_NO_USER ? "- " : "%" PRIu32 " ", h->uid);
    timeline_add_text(text, "%s ", kinds[h->kind]);
    timeline_add_text(text, version->mode && !S_ISDIR(version->mode) ? "%" PRIu64 " " : "- ",
                      version->size_bytes);
    timeline_add_text(text, "%" PRIu64 " ",
                      h->kind == RECORD_GAP ? h->index - h->first + 1 : h->count);
    timeline_add_path(text, line->path, S_ISDIR(version->mode));
    if (other[0]) {
        timeline_add_text(text, " ");
        timeline_add_path(text, other, S_ISDIR(version->mode));
    }
    timeline_add_text(text, "\n");
}

void timeline_print(struct archive *a, const struct history_query *query, struct array *text)
{
    struct lines lines = {.archive = a, .wanted = query->lines, .newest = query->index};
    add_gaps(&lines);
    collect(&lines, query->path, SCOPE_TREE);
    uint64_t next = lines.oldest - 1;
    for (size_t i = 0; i < lines.count; i++)
        print_line(a, text, line_at(&lines, i));
    if (lines.has_more)
        timeline_add_text(text, "more %" PRIu64 "\n", next);
    free_lines(&lines);
}

/* ---- Moments ---- */

static uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* All changes recorded after `index` are later than the moment. Only one of them rules a gap out.
 */
static uint64_t enter_gap(struct archive *a, uint64_t index)
{
    struct gap gap = archive_gap_after(a, index);
    if (gap.first <= index)
        return index;
    sqlite3_stmt *s = archive_query(
        a, "SELECT id FROM item INDEXED BY by_path WHERE changes AND last_index>? AND last_index<?",
        "nn", index, gap.first);
    return archive_run(a, s) ? index : gap.first;
}

uint64_t timeline_index_at(struct archive *a, uint64_t time_ns)
{
    struct array records = {0};
    struct record r;
    uint64_t index = archive_run(
        a, archive_query(a, "SELECT max(last) FROM gap WHERE time_ns<=?", "n", time_ns));
    index = max_of(index, traces_index_at(a, time_ns));
    sqlite3_stmt *s = archive_query(
        a, "SELECT id, last_index, first_ns FROM item WHERE NOT kind & 1 ORDER BY id DESC", "");
    while (archive_step(a, s) && archive_number(s, 1) > index) {
        if (archive_number(s, 2) > time_ns || !archive_get(a, archive_number(s, 0), &records))
            continue;
        for (struct bytes_reader in = bytes_reader(records.data, records.bytes);
             record_next(&in, &r);)
            if ((uint64_t)r.head.first_ns <= time_ns)
                index = max_of(index,
                               (uint64_t)r.head.time_ns <= time_ns ? r.head.index : r.head.first);
    }
    sqlite3_reset(s);
    array_free(&records);
    return enter_gap(a, index);
}

/* Whether line i + 1 is by the same program as line i, as far as one can tell. */
static bool follows_closely(const struct lines *lines, size_t i)
{
    if (i + 1 >= lines->count)
        return false;
    const struct line *later = line_at(lines, i), *earlier = line_at(lines, i + 1);
    return !later->is_above && !earlier->is_above && later->head.node == earlier->head.node &&
           later->head.uid == earlier->head.uid && !(later->head.flags & RECORD_TRANSACTION) &&
           later->head.time_ns - earlier->head.time_ns < SAVE_S * INT64_C(1000000000);
}

static enum record_kind kind_at(const struct lines *lines, size_t i)
{
    return line_at(lines, i)->head.kind;
}

/* Whether line i only completes what line i + 1 has begun. */
static bool completes(const struct lines *lines, size_t i)
{
    if (i + 1 >= lines->count || line_at(lines, i + 1)->is_above)
        return false;
    const struct record_head *later = &line_at(lines, i)->head;
    const struct record_head *earlier = &line_at(lines, i + 1)->head;
    if (later->kind == RECORD_ATTRIB && !follows_closely(lines, i))
        return false; /* a stream may stay open for days */
    return (later->flags & RECORD_CONTINUES) && later->node == earlier->node &&
           later->before.ino == earlier->after.ino;
}

/*
 * Editors rename the old file away, create a new one, fill it and set its mode. git, tar and
 * install(1) delete the old one.
 */
static size_t find_start(const struct lines *lines)
{
    size_t start = 0;
    while (completes(lines, start))
        start++;
    size_t i = start;
    while (follows_closely(lines, i) &&
           (kind_at(lines, i) == RECORD_ATTRIB || completes(lines, i) ||
            (kind_at(lines, i) == RECORD_WRITE && line_at(lines, i)->head.before.size_bytes == 0)))
        i++;
    if (kind_at(lines, i) != RECORD_CREATE || !follows_closely(lines, i))
        return start;
    enum record_kind removal = kind_at(lines, i + 1);
    return removal == RECORD_MOVED_FROM || (removal == RECORD_DELETE && i == start) ? i + 1 : start;
}

struct last_change timeline_last_change(struct archive *a, const char *path)
{
    struct lines lines = {.archive = a, .wanted = SAVE_LINES, .newest = INT64_MAX};
    struct last_change last = {0};
    uint64_t index = 0;
    collect(&lines, path, SCOPE_PATH);
    if (lines.count) {
        const struct line *newest = line_at(&lines, 0),
                          *start = line_at(&lines, find_start(&lines));
        last.first = start->head.first ? start->head.first : start->head.index;
        last.is_own = !newest->is_above;
        last.after = newest->head.after;
        index = newest->head.index;
    }
    last.later_gap = archive_gap_after(a, index);
    free_lines(&lines);
    return last;
}

uint64_t timeline_find_before(struct archive *a, const char *path, uint64_t index, uint64_t *seq)
{
    struct lines lines = {.archive = a, .wanted = 1, .newest = index};
    uint64_t run = 0;
    add_gaps(&lines);
    collect(&lines, path, SCOPE_PATH);
    const struct line *line = lines.count ? line_at(&lines, 0) : NULL;
    if (line && !line->is_above && line->head.kind < RECORD_FORGET) {
        run = line->run;
        *seq = line->head.seq;
    }
    free_lines(&lines);
    return run;
}
