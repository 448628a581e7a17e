/* SPDX-License-Identifier: MIT */
/*
 * crash_points.c - events within a daemon's steps, at which a crash ends it on the spot.
 *
 * A fiber never waits between two updates of the ledger, so no other event or delay falls there.
 * These are raised just before and just after each such call. So an odd count is before one:
 *
 *     records entry, removal, view   any table of the ledger
 *     records request, reply         a request is read, or is about to be answered
 *     records handle, progress       an open file; the ledger's head
 *     records spool, landing         a buffered change is added; a batch is removed
 *     records checksum               once, in the midst of adding that change
 *     records lock, unlock           the record in /dev/shm
 *
 * Those of a daemon's way out and in are raised likewise, also where it does wait:
 *
 *     passes suspension, handover, deposit, opening, withdrawal, takeover, inheritance, keeper,
 *            resumption
 *
 * The order of the stores within one call is left to the unit tests of ledger and spool.
 */
#include "cluster/event.h"
#include "cluster/restarts.h"
#include "fuse/buffer/buffer.h"
#include "fuse/continuity/suspension.h"
#include "fuse/fence/lock_record.h"
#include "fuse/file/handle.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/keeper/planned_stop.h"
#include "fuse/keeper/spool.h"
#include "fuse/keeper/supervisor.h"
#include "fuse/keeper/takeover.h"
#include "machine/daemon.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "node/opening.h"

/* They are too many for the trace, so each is raised only if it is awaited. */
static void pass(const char *verb, const char *object)
{
    if (daemon_current() && event_is_awaited(verb))
        event_raise(fiber_node(), NULL, verb, object);
    restarts_die_if_killed();
}

#define BETWEEN(verb, object, call) \
    do {                            \
        pass(verb, object);         \
        call;                       \
        pass(verb, object);         \
    } while (0)

/* ---- The ledger and the lock record ---- */

WRAP(void *, ledger_add, struct ledger *ledger, enum ledger_table table)
{
    void *entry;
    BETWEEN("records", "entry", entry = __real_ledger_add(ledger, table));
    return entry;
}

WRAP(void, ledger_remove, struct ledger *ledger, enum ledger_table table, void *entry)
{
    BETWEEN("records", "removal", __real_ledger_remove(ledger, table, entry));
}

WRAP(void, ledger_set_view, struct ledger_view *to, struct ledger_view view)
{
    BETWEEN("records", "view", __real_ledger_set_view(to, view));
}

WRAP(ssize_t, ledger_updates_read, struct mount *m, int fd, void *out, size_t bytes)
{
    ssize_t got;
    BETWEEN("records", "request", got = __real_ledger_updates_read(m, fd, out, bytes));
    return got;
}

WRAP(void *, ledger_updates_end_request, struct mount *m, void *out, bool *is_withheld)
{
    void *entry;
    BETWEEN("records", "reply", entry = __real_ledger_updates_end_request(m, out, is_withheld));
    return entry;
}

WRAP(void, ledger_updates_note_progress, struct mount *m)
{
    BETWEEN("records", "progress", __real_ledger_updates_note_progress(m));
}

WRAP(void, handle_record, struct handle *handle)
{
    BETWEEN("records", "handle", __real_handle_record(handle));
}

static bool is_spooling;

WRAP(void, spool_append, const struct spool *s, uint32_t tag, const void *data, uint32_t bytes)
{
    BETWEEN("records", "spool", {
        is_spooling = true;
        __real_spool_append(s, tag, data, bytes);
        is_spooling = false;
    });
}

WRAP(uint64_t, XXH3_64bits_withSeed, const void *data, size_t bytes, uint64_t seed)
{
    if (is_spooling) {
        is_spooling = false; /* an event may draw a random number */
        pass("records", "checksum");
    }
    return __real_XXH3_64bits_withSeed(data, bytes, seed);
}

WRAP(void, spool_remove, const struct spool *s, uint64_t count, uint64_t bytes)
{
    BETWEEN("records", "landing", __real_spool_remove(s, count, bytes));
}

WRAP(uint32_t, lock_record_add, struct lock_record *record, const struct lock_record_entry *entry)
{
    uint32_t slot;
    BETWEEN("records", "lock", slot = __real_lock_record_add(record, entry));
    return slot;
}

WRAP(void, lock_record_remove, struct lock_record *record, uint32_t slot)
{
    BETWEEN("records", "unlock", __real_lock_record_remove(record, slot));
}

/* ---- From one daemon to the next ---- */

WRAP(bool, suspension_wait, struct mount *m, bool is_for_stop)
{
    bool is_at_rest;
    BETWEEN("passes", "suspension", is_at_rest = __real_suspension_wait(m, is_for_stop));
    return is_at_rest;
}

WRAP(void, mount_save, struct mount *m, struct handover *h)
{
    BETWEEN("passes", "handover", __real_mount_save(m, h));
}

WRAP(bool, planned_stop_make_deposit, const struct mount_options *o, const struct handover *h)
{
    bool is_kept;
    BETWEEN("passes", "deposit", is_kept = __real_planned_stop_make_deposit(o, h));
    return is_kept;
}

WRAP(int, node_open_directory, struct node *node)
{
    int status;
    BETWEEN("passes", "opening", status = __real_node_open_directory(node));
    return status;
}

WRAP(void, planned_stop_spend_deposit, struct ledger *ledger)
{
    BETWEEN("passes", "withdrawal", __real_planned_stop_spend_deposit(ledger));
}

WRAP(bool, takeover_begin, struct takeover *t, const struct mount_options *options)
{
    bool has_begun;
    BETWEEN("passes", "takeover", has_begun = __real_takeover_begin(t, options));
    return has_begun;
}

WRAP(void, buffer_inherit, struct mount *m, const struct ledger *ledger)
{
    BETWEEN("passes", "inheritance", __real_buffer_inherit(m, ledger));
}

WRAP(struct supervisor *, supervisor_start, const struct supervisor_options *options)
{
    struct supervisor *supervisor;
    BETWEEN("passes", "keeper", supervisor = __real_supervisor_start(options));
    return supervisor;
}

WRAP(void, mount_resume, struct mount *m, const struct mount_options *options)
{
    BETWEEN("passes", "resumption", __real_mount_resume(m, options));
}
