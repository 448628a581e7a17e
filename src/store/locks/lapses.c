/* SPDX-License-Identifier: MIT */
#include "store/locks/lapses.h"

#include <string.h>

#include "formats/level.h"
#include "store/apply/session_table.h"
#include "store/locks/conflicts.h"

enum { CLIENT_MARKS = 4096 }; /* a client chooses the depth of its files */

/* ---- Hints ---- */

static bool may_have_lapses(const struct txn *t)
{
    return t->level >= LEVEL_LAPSES && !t->sessions->hints.has_no_lapses;
}

/* Unlocking clears no slot, so they are filled afresh once many more have been set. */
static bool may_be_locked(struct txn *t, uint64_t ino)
{
    struct lapse_hints *hints = &t->sessions->hints;
    if (hints->spare_slots == 0) {
        memset(hints->is_locked, 0, sizeof(hints->is_locked));
        hints->spare_slots = LAPSE_HINT_SLOTS / 8;
        sqlite3_stmt *s = lease_table_list_locked(t->sql);
        while (sql_step(t->sql, s))
            hints->is_locked[sql_u64(s, 0) % LAPSE_HINT_SLOTS] = true;
        sql_done(s);
    }
    return hints->is_locked[ino % LAPSE_HINT_SLOTS];
}

static void note_locked(struct lapse_hints *hints, uint64_t ino)
{
    bool *slot = &hints->is_locked[ino % LAPSE_HINT_SLOTS];
    hints->spare_slots -= !*slot && hints->spare_slots > 0;
    *slot = true;
}

/* ---- Lapsing and resuming ---- */

static bool find_removal(struct txn *t, uint64_t session, struct lock_row *row)
{
    *row = (struct lock_row){.ino = STORE_ROOT_INO, .kind = LOCK_REMOVAL, .session = session};
    return lock_table_find(t->sql, row, 0, 0, row);
}

/* A time in the future is that of an earlier leader's wrong clock. */
static bool is_since(const struct txn *t, int64_t stamp, int64_t since_ns)
{
    return stamp > since_ns && stamp <= t->stamp;
}

static bool has_changed_file(struct txn *t, const struct lease_row *lease, int64_t since_ns)
{
    struct inode file;
    struct lock_row l;
    bool found = find_removal(t, lease->session, &l) && is_since(t, (int64_t)l.last, since_ns);
    sqlite3_stmt *s = lock_table_list_session(t->sql, lease->session);
    while (!found && lock_table_next(t->sql, s, &l))
        found = l.kind < LOCK_WAIT && tree_get(t, l.ino, &file) &&
                is_since(t, file.attr.ctime_ns, since_ns) &&
                (file.writer != tree_writer(lease->node) || /* its last write may land late */
                 file.attr.ctime_ns != file.attr.mtime_ns);
    sql_done(s);
    return found;
}

/*
 * Marks it and those above it. False: they are too many, or one may have been renamed, which sets
 * only its ctime.
 */
static bool mark_directory(struct txn *t, uint64_t session, uint64_t ino, int64_t since_ns,
                           uint64_t *marks_left)
{
    struct inode dir;
    struct lock_row mark = {.ino = ino, .kind = LOCK_LAPSED, .session = session}, found;
    while (!lock_table_find(t->sql, &mark, 0, 0, &found) && tree_get(t, mark.ino, &dir)) {
        if (is_since(t, dir.attr.ctime_ns, since_ns) && dir.attr.ctime_ns != dir.attr.mtime_ns)
            return false;
        if ((*marks_left)-- == 0)
            return false;
        lock_table_add(t, &mark);
        mark.ino = dir.dotdot;
    }
    return true;
}

bool lapses_begin(struct txn *t, const struct lease_row *lease, int64_t silent_since_ns)
{
    const uint64_t session = lease->session;
    if (!lock_table_holds_any(t->sql, session) || has_changed_file(t, lease, silent_since_ns))
        return false;
    t->sessions->hints.has_no_lapses = false;
    lock_table_add(
        t, &(struct lock_row){.ino = STORE_ROOT_INO, .kind = LOCK_LAPSED, .session = session});
    bool is_intact = true;
    uint64_t marks_left = store_is_credential(lease->node) ? CLIENT_MARKS : UINT64_MAX;
    sqlite3_stmt *s = lock_table_list_parents(t->sql, session, t->names == NAMES_ALL);
    while (is_intact && sql_step(t->sql, s)) /* it does not read the rows that are added */
        is_intact = mark_directory(t, session, sql_u64(s, 0), silent_since_ns, &marks_left);
    sql_done(s);
    return is_intact;
}

/* Only here, outside of any savepoint, is the absence of lapses final. */
void lapses_note_command(struct txn *t)
{
    if (!may_have_lapses(t))
        return;
    if (lock_table_is_lapsed(t->sql, t->session))
        lock_table_remove_kind(t, t->session, LOCK_LAPSED);
    t->sessions->hints.has_no_lapses =
        lock_table_next_session(t->sql, STORE_ROOT_INO, LOCK_LAPSED, 0) == 0;
}

/* ---- Successors ---- */

void lapses_end(struct txn *t, uint64_t session)
{
    struct lock_row l;
    struct lease_row before = lease_table_get(t, session), after = before;
    while (t->sql->error == 0 && lock_table_find_session(t->sql, session, &l))
        lock_table_remove(t, &l);
    after.number++;
    lease_table_put(t, &before, &after);
    t->succeeded = (struct txn_lease){session, before.number};
}

static void end_those_with(struct txn *t, uint64_t ino, uint64_t kind)
{
    if (!may_have_lapses(t))
        return;
    for (uint64_t session = 0; (session = lock_table_next_session(t->sql, ino, kind, session));)
        if (lock_table_is_lapsed(t->sql, session))
            lapses_end(t, session);
}

void lapses_note_grant(struct txn *t, const struct lock_row *wanted)
{
    struct lock_row held;
    if (t->level >= LEVEL_LAPSES)
        note_locked(&t->sessions->hints, wanted->ino);
    if (!may_have_lapses(t))
        return;
    while (t->sql->error == 0 && conflicts_find_lapsed(t->sql, wanted, &held))
        lapses_end(t, held.session);
    if (lock_table_is_full(t->sql, wanted)) /* nor do they exclude by their number */
        end_those_with(t, wanted->ino, wanted->kind);
}

void lapses_note_change(struct txn *t, uint64_t ino)
{
    end_those_with(t, ino, LOCK_RANGE);
    end_those_with(t, ino, LOCK_WHOLE);
}

void lapses_note_rename(struct txn *t, uint64_t dir)
{
    end_those_with(t, dir, LOCK_LAPSED);
}

static void stamp_holders(struct txn *t, uint64_t ino, uint64_t kind)
{
    struct lock_row row;
    for (uint64_t session = 0; (session = lock_table_next_session(t->sql, ino, kind, session));) {
        if (session == t->session)
            continue;
        if (find_removal(t, session, &row))
            lock_table_remove(t, &row);
        row.last = (uint64_t)t->stamp;
        lock_table_add(t, &row);
    }
}

/* A transaction removes its files after its savepoint, so no rollback invalidates the hints. */
void lapses_note_removal(struct txn *t, uint64_t ino)
{
    if (t->level < LEVEL_LAPSES || !may_be_locked(t, ino))
        return;
    lapses_note_change(t, ino);
    stamp_holders(t, ino, LOCK_RANGE);
    stamp_holders(t, ino, LOCK_WHOLE);
}
