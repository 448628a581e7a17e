/* SPDX-License-Identifier: MIT */
#include "node/requests/lock_entries.h"

#include "base/number.h"

static bool locks_range(const struct command *c)
{
    bool locks =
        c->op == COMMAND_LOCK || c->op == COMMAND_AWAIT_LOCK || c->op == COMMAND_RESUME_WAIT;
    return locks && !(c->mode & COMMAND_LOCK_WHOLE);
}

void lock_entries_note_unseen(struct lock_entries *all, uint64_t index)
{
    raise_to(&all->unseen_index, index);
}

void lock_entries_note(struct lock_entries *all, uint64_t index, const struct command *c)
{
    if (index > all->seen_index + 1)
        lock_entries_note_unseen(all, index - 1);
    raise_to(&all->seen_index, index);
    if (!c)
        return;
    if (c->op == COMMAND_END_LEASE || c->op == COMMAND_LAPSE)
        raise_to(&all->by_session[c->owner % LOCK_ENTRIES_SLOTS], index);
    else if (c->op == COMMAND_SESSION)
        raise_to(&all->by_node[c->incarnation % LOCK_ENTRIES_SLOTS], index);
    else if (locks_range(c))
        raise_to(&all->by_ino[c->ino % LOCK_ENTRIES_SLOTS], index);
}

uint64_t lock_entries_last(const struct lock_entries *all, const struct checked_lock *lock)
{
    uint64_t index = all->unseen_index;
    raise_to(&index, all->by_node[lock->node % LOCK_ENTRIES_SLOTS]);
    raise_to(&index, all->by_session[lock->session % LOCK_ENTRIES_SLOTS]);
    raise_to(&index, all->by_ino[lock->ino % LOCK_ENTRIES_SLOTS]);
    return index;
}
