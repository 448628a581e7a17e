/* SPDX-License-Identifier: MIT */
/*
 * staged_copy.c - store_redo_on_copy(): brings a copy of a volume forward before it is installed.
 *
 * The file has no journal and is not synced: after an error or a crash it is discarded.
 */
#include "base/debug_assert.h"
#include "store/replica/redo.h"
#include "store/sqlite/waiting.h"
#include "store/tables/progress.h"
#include "store/tables/volumes.h"
#include "store/tables/withheld.h"
#include "store/volumes.h"

static int redo_all(struct sql *sql, struct buf *const *records, uint32_t count, uint64_t self,
                    uint64_t *marks)
{
    struct txn t = {.sql = sql};
    struct store_volume volume = {0};
    sql_begin(sql, true);
    progress_load_state(sql, &t.state);
    t.level = progress_load_level(sql);
    t.withholds = withheld_any(sql);
    for (uint32_t i = 0; i < count && sql->error == 0; i++)
        redo_record(&t, records[i], self, true);
    tree_save_state(&t);
    volumes_read_next(sql, &volume);
    *marks = volume.marks - (t.withholds ? withheld_count_files(sql) : 0);
    return sql_end(sql);
}

int store_redo_on_copy(const char *path, struct buf *const *records, uint32_t count, uint64_t self,
                       uint64_t *marks)
{
    debug_assert(waiting_is_allowed());
    struct sql sql;
    int status = sql_open(&sql, path, SQLITE_OPEN_READWRITE);
    if (status < 0)
        return status;
    status = sql_exec(&sql, "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF");
    if (status == 0)
        status = redo_all(&sql, records, count, self, marks);
    sql_close(&sql);
    return status;
}
