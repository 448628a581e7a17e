/* SPDX-License-Identifier: MIT */
/*
 * late_truncation.h - what a truncation may destroy after its open(2) has returned.
 *
 * Programs may have written to the file since, and those writes have returned too. So such a
 * command (COMMAND_LATE) names the version that its open saw, and fails with STORE_CHANGED if the
 * file has other content. The exception is that a value may replace a value, since the last writer
 * wins anyway. That keeps an overwrite at one command, also beside other overwrites.
 *
 * A file *has parts* from a change that is no rewrite's, such as an append, until it is emptied.
 * Nothing has parts below LEVEL_LATE_TRUNCATIONS, and no client's replica has the bit
 * (replica/recent_parts.h).
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_STORE_APPLY_LATE_TRUNCATION_H
#define RAFTFS_STORE_APPLY_LATE_TRUNCATION_H

#include "store/apply/command.h"
#include "store/types.h"

static inline bool late_truncation_is_refused(const struct command *c,
                                              const struct store_attr *attr)
{
    const bool replaces_value = (c->flags & COMMAND_OF_VALUE) && !attr->has_parts;
    return (c->flags & COMMAND_LATE) && attr->size_bytes > 0 && c->if_version != attr->version &&
           !replaces_value;
}

/* store_attr.has_parts after a command that writes. */
static inline bool late_truncation_leaves_parts(const struct command *c,
                                                const struct store_attr *before, bool is_of_value)
{
    if (c->flags & COMMAND_TRUNCATE)
        return c->data_bytes && (c->offset || (c->flags & COMMAND_APPEND));
    return before->has_parts || (c->data_bytes && !is_of_value);
}

#endif
