/* SPDX-License-Identifier: MIT */
/*
 * events.h - what a command has changed, for people and programs who wait for changes.
 *
 * Paths are those of the moment at which the command is applied: they cannot be made up later,
 * because a directory above may have another name by then. A command that changes nothing, such as
 * a write to a file without a name, is no event.
 *
 * The applying thread's.
 */
#ifndef RAFTFS_STORE_APPLY_EVENTS_H
#define RAFTFS_STORE_APPLY_EVENTS_H

#include "store/apply/command.h"
#include "store/tables/tree.h"

/* The events of a command that was applied and did not fail, in result->events. */
void events_note(struct txn *t, const struct command *command, struct store_result *result);

/* The name of a file that goes by itself (expiry.h), if somebody asks for events. */
void events_note_expired(struct txn *t, uint64_t dir, struct name name);

#endif
