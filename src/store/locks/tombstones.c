/* SPDX-License-Identifier: MIT */
#include "store/locks/tombstones.h"

#include "store/tables/lock.h"
#include "store/tables/volumes.h"

/* Sessions are numbered below 2^32. */
static uint64_t session_of(uint32_t volume)
{
    return (uint64_t)1 << 62 | volume;
}

static void remove_number(struct txn *t, uint64_t session, uint64_t number)
{
    struct lock_row row;
    sqlite3_stmt *s = lock_table_list_owner(t->sql, session, number, LOCK_TOMBSTONE);
    bool found = lock_table_next(t->sql, s, &row);
    sql_done(s);
    if (found)
        lock_table_remove(t, &row);
}

void tombstones_add(struct txn *t, const struct inode *inode)
{
    const struct store_volume *volume = volumes_get(t, volumes_of(t, inode));
    if (!volume || volume->credentials == 0)
        return;
    struct lock_row row = {
        .ino = inode->attr.ino, .kind = LOCK_TOMBSTONE, .session = session_of(volume->id)};
    row.owner = lock_table_last_owner(t->sql, row.session) + 1;
    lock_table_add(t, &row);
    if (row.owner > TOMBSTONES)
        remove_number(t, row.session, row.owner - TOMBSTONES);
}

bool tombstones_find(struct sql *sql, uint32_t volume, uint64_t ino)
{
    return lock_table_has_tombstone(sql, ino, session_of(volume));
}

void tombstones_clear(struct txn *t, uint32_t volume)
{
    struct lock_row row;
    while (t->sql->error == 0 && lock_table_find_session(t->sql, session_of(volume), &row))
        lock_table_remove(t, &row);
}
