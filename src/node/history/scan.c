/* SPDX-License-Identifier: MIT */
#include "node/history/scan.h"

#include <stdio.h>

enum {
    FIRST_ENTRIES = 64,  /* so small a subtree is sorted at once */
    ENTRIES_PER_ROW = 4, /* counting and sorting these costs about as much as reading a row */
};

#define IN_RANGE "id BETWEEN ?1 AND ?2"
#define INDEXED_RUNS \
    "SELECT id, last_index FROM item INDEXED BY by_path WHERE NOT kind & 1 AND " IN_RANGE " AND "
#define NEWEST_FIRST " ORDER BY id DESC"

/* The paths below a directory lie between these two. */
struct bounds {
    char low[PATH_MAX + 1];
    char high[PATH_MAX + 1];
};

static void find_bounds(const char *dir, struct bounds *bounds)
{
    snprintf(bounds->low, sizeof(bounds->low), "%s/", dir);
    snprintf(bounds->high, sizeof(bounds->high), "%s%c", dir, '/' + 1);
}

/* False: there are fewer. */
static bool count_entries(struct scan *scan, int count)
{
    while (count-- > 0)
        if (!archive_step(scan->archive, scan->uncounted))
            return false;
    return true;
}

static void sort_subtree(struct scan *scan, uint64_t last_id)
{
    struct bounds bounds;
    find_bounds(scan->path, &bounds);
    scan_end(scan);
    scan->rows = archive_query(
        scan->archive,
        INDEXED_RUNS "path=?3 UNION ALL " INDEXED_RUNS "path>?4 AND path<?5" NEWEST_FIRST, "nnsss",
        scan->from_id, last_id, scan->path, bounds.low, bounds.high);
}

static void begin_subtree(struct scan *scan, uint64_t last_id)
{
    struct bounds bounds;
    find_bounds(scan->path, &bounds);
    scan->uncounted = archive_query(scan->archive,
                                    "SELECT 1 FROM item INDEXED BY by_path WHERE path>? AND path<?",
                                    "ss", bounds.low, bounds.high);
    if (count_entries(scan, FIRST_ENTRIES))
        scan->rows =
            archive_query(scan->archive,
                          "SELECT id, last_index, NOT kind & 1 AND (path=?3 OR path>?4 AND path<?5)"
                          " FROM item NOT INDEXED WHERE " IN_RANGE NEWEST_FIRST,
                          "nnsss", scan->from_id, last_id, scan->path, bounds.low, bounds.high);
    else
        sort_subtree(scan, last_id);
}

static void begin(struct scan *scan)
{
    struct archive *a = scan->archive;
    uint64_t last_id = scan->below_id ? scan->below_id - 1 : INT64_MAX;
    if (scan->scope == SCAN_PATH_SUBTREES)
        scan->rows = archive_query(a, INDEXED_RUNS "path=?3 AND kind & 4" NEWEST_FIRST, "nns",
                                   scan->from_id, last_id, scan->path);
    else if (scan->scope == SCAN_PATH)
        scan->rows = archive_query(a, INDEXED_RUNS "path=?3" NEWEST_FIRST, "nns", scan->from_id,
                                   last_id, scan->path);
    else if (!scan->path[0])
        scan->rows = archive_query(
            a, "SELECT id, last_index FROM item WHERE NOT kind & 1 AND " IN_RANGE NEWEST_FIRST,
            "nn", scan->from_id, last_id);
    else
        begin_subtree(scan, last_id);
}

bool scan_next(struct scan *scan)
{
    if (!scan->rows)
        begin(scan);
    while (archive_step(scan->archive, scan->rows)) {
        scan->id = archive_number(scan->rows, 0);
        scan->last_index = archive_number(scan->rows, 1);
        if (scan->last_index < scan->from_index)
            return false;
        if (!scan->uncounted || archive_number(scan->rows, 2))
            return true;
        if (!count_entries(scan, ENTRIES_PER_ROW))
            sort_subtree(scan, scan->id - 1);
    }
    return false;
}

void scan_end(struct scan *scan)
{
    sqlite3_reset(scan->rows);
    sqlite3_reset(scan->uncounted);
    scan->rows = scan->uncounted = NULL;
}
