/* SPDX-License-Identifier: MIT */
#include "node/history/timeline.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#include "base/escape.h"
#include "base/number.h"
#include "base/stretch.h"
#include "base/text.h"
#include "node/history/scan.h"
#include "node/history/traces.h"

enum {
    SAVE_LINES = 80,      /* cp -a sets each extended attribute by itself */
    SAVE_MS = 10000,      /* from the removal of the old file to the creation of the new one */
    ATTRIBUTES_MS = 1000, /* from a save to a change of attributes that is part of it */
};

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
    bool is_above; /* the record concerns an ancestor of the path */
    char *path;    /* followed by the other path and the label */
    const char *label;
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
    struct bookmark bookmark; /* at `newest`, if there is one */
    struct array seen;        /* struct marked_run, for the next bookmark */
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
    size_t label_bytes = strlen(r->label) + 1;
    struct line line = {.head = r->head, .run = run, .is_above = is_above};
    line.path = memory_alloc(path_bytes + other_bytes + label_bytes);
    memcpy(line.path, r->path, path_bytes);
    memcpy(line.path + path_bytes, r->other, other_bytes);
    line.label = memcpy(line.path + path_bytes + other_bytes, r->label, label_bytes);
    array_append(&lines->array, &line, sizeof(line));
    lines->count++;
    if (lines->count >= lines->wanted && lines->count >= 2 * lines->trimmed_count)
        trim(lines);
}

/* `records` is a buffer. A bookmark's run may have been removed since. */
static void add_run(struct lines *lines, struct marked_run run, struct array *records)
{
    struct record r;
    if (!archive_get(lines->archive, run.id, records))
        return;
    run.oldest_line = UINT64_MAX;
    run.next_line = 0;
    record_for_each (&r, records) {
        if (r.head.index > lines->newest || (run.is_above && !(r.head.flags & RECORD_SUBTREE)))
            continue;
        run.oldest_line = min_of(run.oldest_line, r.head.index);
        run.next_line = max_of(run.next_line, r.head.index);
        add_line(lines, &r, run.id, run.is_above);
    }
    array_append(&lines->seen, &run, sizeof(run));
}

static void add_scanned_runs(struct lines *lines, struct scan scan)
{
    struct array records = {0};
    scan.from_index = lines->has_more ? lines->oldest : 0; /* else an older run has to tell */
    while (scan_next(&scan)) {
        if (scan.last_index < lines->oldest) {
            lines->has_more = true;
            break;
        }
        const struct marked_run run = {.id = scan.id,
                                       .last_index = scan.last_index,
                                       .is_above = scan.scope == SCAN_PATH_SUBTREES};
        add_run(lines, run, &records);
    }
    scan_end(&scan);
    array_free(&records);
}

/* Those that the bookmark does not cover: the ones written since, and the older ones. */
static void add_unmarked_runs(struct lines *lines, const char *path, enum scan_scope scope)
{
    struct archive *a = lines->archive;
    const struct bookmark *mark = &lines->bookmark;
    if (mark->path)
        add_scanned_runs(lines, (struct scan){a, path, scope, .from_id = mark->below_id});
    add_scanned_runs(lines, (struct scan){a, path, scope, .below_id = mark->from_id});
}

static void add_marked_runs(struct lines *lines)
{
    struct array records = {0};
    const struct marked_run *runs = (const void *)lines->bookmark.runs.data;
    for (size_t i = 0; i < lines->bookmark.runs.bytes / sizeof(*runs); i++) {
        if (runs[i].next_line >= lines->oldest) {
            add_run(lines, runs[i], &records);
        } else {
            array_append(&lines->seen, &runs[i], sizeof(*runs));
            lines->has_more = true;
        }
    }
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
                                   .other = "",
                                   .label = ""};
        add_line(lines, &gap, 0, true);
    }
}

/* The path's own runs come last, since the lines of the others may shorten the search for them. */
static void collect(struct lines *lines, const char *path, enum scan_scope scope)
{
    char above[PATH_MAX];
    add_marked_runs(lines);
    snprintf(above, sizeof(above), "%s", path);
    for (char *slash; (slash = strrchr(above, '/'));) {
        *slash = '\0';
        add_unmarked_runs(lines, above, SCAN_PATH_SUBTREES);
    }
    add_unmarked_runs(lines, path, scope);
    trim(lines);
}

static void free_lines(struct lines *lines)
{
    for (size_t i = 0; i < lines->count; i++)
        memory_free(line_at(lines, i)->path);
    array_free(&lines->array);
    array_free(&lines->seen);
    bookmark_free(&lines->bookmark);
}

/* ---- Text ---- */

void timeline_add_path(struct array *text, const char *path, bool is_dir)
{
    escape_append(text, path, strlen(path));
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
    text_append(text, "%s.%03dZ ", date, (int)(time_ns % 1000000000 / 1000000));
}

static void print_node(struct archive *a, struct array *text, uint64_t node)
{
    size_t bytes = text->bytes;
    sqlite3_stmt *s = archive_query(a, "SELECT name FROM author WHERE node=?", "n", node);
    while (archive_step(a, s)) {
        const void *name = sqlite3_column_blob(s, 0);
        escape_append(text, name, (size_t)sqlite3_column_bytes(s, 0));
    }
    text_append(text, text->bytes == bytes ? "- " : " ");
}

static void print_line(struct archive *a, struct array *text, const struct line *line)
{
    const struct record_head *h = &line->head;
    const struct record_version *version = h->after.mode ? &h->after : &h->before;
    const char *other = line->path + strlen(line->path) + 1;
    text_append(text, "%" PRIu64 " ", h->index);
    print_time(text, h->time_ns);
    print_node(a, text, h->node);
    text_append(text, h->uid == RECORD_NO_USER ? "-" : "%" PRIu32, h->uid);
    text_append(text, "%s%s %s ", line->label[0] ? ":" : "", line->label, kinds[h->kind]);
    text_append(text, version->mode && !S_ISDIR(version->mode) ? "%" PRIu64 " " : "- ",
                version->size_bytes);
    text_append(text, "%" PRIu64 " ", h->kind == RECORD_GAP ? h->index - h->first + 1 : h->count);
    timeline_add_path(text, line->path, S_ISDIR(version->mode));
    if (other[0]) {
        text_append(text, " ");
        timeline_add_path(text, other, S_ISDIR(version->mode));
    }
    text_append(text, "\n");
}

void timeline_print(struct archive *a, struct bookmarks *bookmarks,
                    const struct history_query *query, struct array *text)
{
    struct lines lines = {.archive = a, .wanted = query->lines, .newest = query->index};
    lines.bookmark = bookmarks_take(bookmarks, query->path, query->index);
    add_gaps(&lines);
    collect(&lines, query->path, SCAN_TREE);
    uint64_t next = lines.oldest - 1;
    for (size_t i = 0; i < lines.count; i++)
        print_line(a, text, line_at(&lines, i));
    if (lines.has_more) {
        text_append(text, "more %" PRIu64 "\n", next);
        bookmarks_add(bookmarks, query->path, next, &lines.bookmark, &lines.seen, a->next_seq);
    }
    free_lines(&lines);
}

/* ---- Moments ---- */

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
        record_for_each (&r, &records)
            if ((uint64_t)r.head.first_ns <= time_ns)
                index = max_of(index,
                               (uint64_t)r.head.time_ns <= time_ns ? r.head.index : r.head.first);
    }
    sqlite3_reset(s);
    array_free(&records);
    return enter_gap(a, index);
}

/* ---- Saves. Line i + 1 precedes line i ---- */

static const struct record_head *head_at(const struct lines *lines, size_t i)
{
    return &line_at(lines, i)->head;
}

static bool is_own(const struct lines *lines, size_t i)
{
    return i < lines->count && !line_at(lines, i)->is_above;
}

static bool has_same_label(const struct lines *lines, size_t i)
{
    return strcmp(line_at(lines, i)->label, line_at(lines, i + 1)->label) == 0;
}

/*
 * Whether line i is by the same program as line i + 1, as far as one can tell. Evicted records may
 * have been: the save's start is then unknown.
 */
static bool follows_within(const struct lines *lines, size_t i, uint64_t ms)
{
    if (!is_own(lines, i) || !is_own(lines, i + 1))
        return false;
    const struct record_head *later = head_at(lines, i), *earlier = head_at(lines, i + 1);
    bool same_author =
        later->node == earlier->node && later->uid == earlier->uid && has_same_label(lines, i);
    return (same_author || earlier->kind == RECORD_DROPPED) &&
           !(later->flags & RECORD_TRANSACTION) &&
           later->first_ns - earlier->time_ns < (int64_t)stretched(ms) * 1000000;
}

/* rsync --inplace ends a new file by truncating it to its size. */
static bool keeps_content(const struct record_head *h)
{
    return h->kind == RECORD_ATTRIB || ((h->flags & RECORD_SAME_SIZE) && h->count == 1);
}

/*
 * Past the changes of attributes from line i on, each of which follows within `ms`. While the
 * rewrite is open they may take longer, but not for ever: a stream may stay open for days.
 */
static size_t skip_attributes(const struct lines *lines, size_t i, uint64_t ms)
{
    while (keeps_content(head_at(lines, i)) &&
           follows_within(lines, i, head_at(lines, i)->flags & RECORD_CONTINUES ? SAVE_MS : ms))
        i++;
    return i;
}

/* Appends do not count: undoing a chmod of a growing log would also undo its last appends. */
static bool is_save(const struct record_head *h)
{
    return h->kind == RECORD_CREATE || h->kind == RECORD_WRITE || h->kind == RECORD_IN_PLACE ||
           h->kind == RECORD_MOVED_TO || h->kind == RECORD_EXCHANGE || h->kind == RECORD_DROPPED;
}

/* The line that has opened the rewrite of which line i is a later part; else i. */
static size_t find_opening(const struct lines *lines, size_t i)
{
    for (size_t k = i; is_own(lines, k + 1); k++) {
        const struct record_head *later = head_at(lines, k), *earlier = head_at(lines, k + 1);
        bool continues = (later->flags & (RECORD_CONTINUES | RECORD_FILLS)) &&
                         !(later->flags & RECORD_TRANSACTION);
        if (!continues && (k == i || later->kind != RECORD_ATTRIB))
            break;
        if (earlier->kind != RECORD_DROPPED &&
            (later->node != earlier->node || later->before.ino != earlier->after.ino ||
             !has_same_label(lines, k)))
            break;
        i = earlier->kind == RECORD_ATTRIB ? i : k + 1;
    }
    return i;
}

/*
 * Editors and `sed -i.bak` rename the old file away first; git, tar and install(1) delete it.
 * Returns that line, or else `start`.
 */
static size_t find_removal(const struct lines *lines, size_t start)
{
    size_t i = start;
    if (head_at(lines, i)->kind == RECORD_WRITE && head_at(lines, i)->before.size_bytes == 0 &&
        follows_within(lines, i, SAVE_MS)) /* it was created empty, and opened again */
        i = skip_attributes(lines, i + 1, SAVE_MS);
    const struct record_head *made = head_at(lines, i);
    if ((made->kind != RECORD_CREATE && made->kind != RECORD_MOVED_TO) || made->before.mode ||
        !follows_within(lines, i, SAVE_MS))
        return start;
    const struct record_head *removal = head_at(lines, i + 1);
    bool removes = removal->kind == RECORD_MOVED_FROM || removal->kind == RECORD_DROPPED ||
                   (removal->kind == RECORD_DELETE && i == start);
    return removes && removal->before.ino != made->after.ino ? i + 1 : start;
}

/*
 * vim and `sort -o` create a new file empty, and truncate it at once. rsync --inplace writes to it
 * when its data arrives. Returns the line of that creation, or `start`.
 */
static size_t find_creation(const struct lines *lines, size_t start)
{
    const struct record_head *h = head_at(lines, start);
    if ((h->kind != RECORD_WRITE && h->kind != RECORD_IN_PLACE) || h->before.size_bytes ||
        !follows_within(lines, start, h->kind == RECORD_WRITE ? ATTRIBUTES_MS : SAVE_MS))
        return start;
    const struct record_head *made = head_at(lines, start + 1);
    return made->kind == RECORD_CREATE && !(made->flags & RECORD_TRANSACTION) ? start + 1 : start;
}

/* A read-only file is made writable for the save, and read-only again after it. */
static size_t find_unlocking(const struct lines *lines, size_t start)
{
    if (!follows_within(lines, start, SAVE_MS))
        return start;
    const struct record_head *h = head_at(lines, start + 1);
    bool unlocks = h->kind == RECORD_ATTRIB && !(h->before.mode & S_IWUSR) &&
                   (h->after.mode & S_IWUSR) && h->before.mode == head_at(lines, 0)->after.mode;
    return unlocks ? start + 1 : start;
}

/* The oldest line of the last change. */
static size_t find_start(const struct lines *lines)
{
    size_t start = skip_attributes(lines, 0, ATTRIBUTES_MS);
    if (!is_own(lines, start) || !is_save(head_at(lines, start)))
        return 0;
    start = find_removal(lines, find_opening(lines, start));
    return find_unlocking(lines, find_creation(lines, start));
}

struct last_change timeline_last_change(struct archive *a, const char *path)
{
    struct lines lines = {.archive = a, .wanted = SAVE_LINES, .newest = INT64_MAX};
    struct last_change last = {0};
    collect(&lines, path, SCAN_PATH);
    if (lines.count) {
        const struct line *newest = line_at(&lines, 0),
                          *start = line_at(&lines, find_start(&lines));
        last.first = start->head.first ? start->head.first : start->head.index;
        last.is_own = !newest->is_above;
        last.after = newest->head.after;
        last.index = newest->head.index;
    }
    last.later_gap = archive_gap_after(a, last.index);
    free_lines(&lines);
    return last;
}

/* Removes the lines of the last change from a view of them. NULL: it hides other versions. */
static const struct line *take_change(struct lines *rest, uint64_t *before)
{
    size_t start = find_start(rest);
    const struct record_head *h = head_at(rest, start);
    *before = (h->first && h->kind != RECORD_GAP ? h->first : h->index) - 1;
    while (start + 1 < rest->count && head_at(rest, start + 1)->index > *before)
        start++; /* of the same transaction */
    const struct line *line = line_at(rest, start);
    bool is_merged = h->kind == RECORD_IN_PLACE && (h->flags & RECORD_TORN);
    rest->array.data += (start + 1) * sizeof(*line);
    rest->count -= start + 1;
    return line->is_above || line->head.kind >= RECORD_FORGET || is_merged ? NULL : line;
}

uint64_t timeline_skip_repeats(struct archive *a, const char *path, uint64_t newest,
                               timeline_repeats_fn *repeats, void *ctx)
{
    bool goes_on = true;
    /* Each page reads the newer ones again, so they grow. */
    for (uint64_t wanted = 2ULL * SAVE_LINES; goes_on && a->db; wanted *= 2) {
        struct lines lines = {.archive = a, .wanted = wanted, .newest = newest};
        add_gaps(&lines);
        collect(&lines, path, SCAN_PATH);
        bool is_full = lines.count >= wanted;
        for (struct lines rest = lines; goes_on && rest.count > (is_full ? SAVE_LINES : 0);) {
            const struct line *start = take_change(&rest, &newest);
            goes_on = start && repeats(ctx, start->run, start->head.seq);
        }
        goes_on = goes_on && is_full;
        free_lines(&lines);
    }
    return newest;
}

uint64_t timeline_find_before(struct archive *a, const char *path, uint64_t index, uint64_t *seq)
{
    struct lines lines = {.archive = a, .wanted = 1, .newest = index};
    uint64_t run = 0;
    add_gaps(&lines);
    collect(&lines, path, SCAN_PATH);
    const struct line *line = lines.count ? line_at(&lines, 0) : NULL;
    if (line && !line->is_above && line->head.kind < RECORD_FORGET) {
        run = line->run;
        *seq = line->head.seq;
    }
    free_lines(&lines);
    return run;
}
