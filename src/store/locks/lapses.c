/* SPDX-License-Identifier: MIT */
#include "store/locks/lapses.h"

#include <string.h>
#include <sys/stat.h>

#include "base/map.h"
#include "base/memory.h"
#include "formats/level.h"
#include "store/apply/session_table.h"
#include "store/locks/conflicts.h"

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

/* ---- The stamps of a session's locked files, and of the directories above them ---- */

struct stamps {
    uint64_t sum; /* differs after any change, whatever the leaders' clocks say; 0: no lock */
    int64_t latest;
};

/* A time in the future is that of an earlier leader's wrong clock. */
static int64_t later_of(const struct txn *t, int64_t time_ns, uint64_t stamp)
{
    return (int64_t)stamp > time_ns && (int64_t)stamp <= t->stamp ? (int64_t)stamp : time_ns;
}

static void add_stamp(const struct txn *t, struct stamps *stamps, uint64_t stamp)
{
    stamps->sum += stamp;
    stamps->latest = later_of(t, stamps->latest, stamp);
}

static void add_directories(struct txn *t, uint64_t session, struct stamps *stamps)
{
    struct inode dir;
    struct map seen;
    map_init(&seen);
    sqlite3_stmt *s = lock_table_list_parents(t->sql, session, t->names == NAMES_ALL);
    while (sql_step(t->sql, s)) {
        uint64_t ino = sql_u64(s, 0);
        while (!map_find(&seen, ino) && tree_get(t, ino, &dir)) {
            map_insert(&seen, ino, memory_alloc(sizeof(struct map_link)));
            add_stamp(t, stamps, lock_table_get_note(t->sql, ino, LOCK_RENAMED, 0));
            ino = dir.dotdot;
        }
    }
    sql_done(s);
    map_for_each (link, &seen) {
        map_remove(&seen, link);
        memory_free(link);
    }
    map_close(&seen);
}

static struct stamps read_stamps(struct txn *t, uint64_t session)
{
    struct inode file;
    struct stamps stamps = {.sum = 1};
    bool has_lock = false;
    sqlite3_stmt *s = lock_table_list_session(t->sql, session);
    for (struct lock_row l; lock_table_next(t->sql, s, &l);) {
        has_lock = has_lock || (l.kind < LOCK_WAIT && l.ino);
        if (l.kind == LOCK_REMOVAL)
            add_stamp(t, &stamps, l.last);
        else if (l.kind < LOCK_WAIT && tree_get(t, l.ino, &file))
            add_stamp(t, &stamps, (uint64_t)file.attr.ctime_ns);
    }
    sql_done(s);
    if (!has_lock)
        return (struct stamps){0};
    add_directories(t, session, &stamps);
    return stamps;
}

/* ---- Lapsing and resuming ---- */

/* In a LOCK_USED note: the other bits are a sum, or 0 if there may have been a successor. */
#define USED_IS_SUM (UINT64_C(1) << 63)

static bool has_changed(struct txn *t, uint64_t session, struct stamps stamps, int64_t heard_ns)
{
    const uint64_t used = lock_table_get_note(t->sql, 0, LOCK_USED, session);
    if (used & USED_IS_SUM)
        return used != (USED_IS_SUM | stamps.sum);
    return stamps.latest > later_of(t, heard_ns, used);
}

void lapses_note_step_back(struct txn *t)
{
    sqlite3_stmt *s = lease_table_list_holders(t->sql);
    while (sql_step(t->sql, s)) { /* it reads no notes */
        const uint64_t session = sql_u64(s, 1);
        const struct stamps stamps = read_stamps(t, session);
        const uint64_t sum = has_changed(t, session, stamps, 0) ? 0 : stamps.sum;
        lock_table_set_note(t, 0, LOCK_USED, session, USED_IS_SUM | sum);
    }
    sql_done(s);
}

bool lapses_begin(struct txn *t, uint64_t session, int64_t heard_ns)
{
    const struct stamps stamps = read_stamps(t, session);
    if (has_changed(t, session, stamps, heard_ns) || stamps.sum == 0)
        return false;
    t->sessions->hints.has_no_lapses = false;
    lock_table_set_note(t, 0, LOCK_LAPSED, session, stamps.sum);
    return true;
}

/* Only here, outside of any savepoint, is the absence of lapses final. */
void lapses_note_command(struct txn *t)
{
    if (!may_have_lapses(t))
        return;
    const uint64_t sum = lock_table_get_note(t->sql, 0, LOCK_LAPSED, t->session);
    if (sum && sum != read_stamps(t, t->session).sum)
        lapses_end(t, t->session);
    else if (sum)
        lock_table_set_note(t, 0, LOCK_LAPSED, t->session, 0);
    t->sessions->hints.has_no_lapses = lock_table_next_session(t->sql, 0, LOCK_LAPSED, 0) == 0;
}

void lapses_note_use(struct txn *t)
{
    if (t->level >= LEVEL_LAPSES)
        lock_table_set_note(t, 0, LOCK_USED, t->session, (uint64_t)t->stamp);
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

void lapses_note_rename(struct txn *t, uint64_t dir)
{
    if (t->level >= LEVEL_LAPSES && sql_finds(t->sql, lease_table_list_locked(t->sql)))
        lock_table_set_note(t, dir, LOCK_RENAMED, 0, (uint64_t)t->stamp);
}

static void stamp_holders(struct txn *t, uint64_t ino, uint64_t kind)
{
    for (uint64_t session = 0; (session = lock_table_next_session(t->sql, ino, kind, session));)
        if (session != t->session)
            lock_table_set_note(t, 0, LOCK_REMOVAL, session, (uint64_t)t->stamp);
}

/* A transaction removes its files after its savepoint, so no rollback invalidates the hints. */
void lapses_note_removal(struct txn *t, const struct store_attr *removed)
{
    if (t->level < LEVEL_LAPSES)
        return;
    if (S_ISDIR(removed->mode)) {
        lock_table_set_note(t, removed->ino, LOCK_RENAMED, 0, 0);
    } else if (may_be_locked(t, removed->ino)) {
        stamp_holders(t, removed->ino, LOCK_RANGE);
        stamp_holders(t, removed->ino, LOCK_WHOLE);
    }
}
