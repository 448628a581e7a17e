/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/stream.h"

#include "fuse/file/handle.h"
#include "store/apply/command.h"

static bool changes_content(const struct command *command)
{
    return command_content(command) != COMMAND_KEEPS_CONTENT && command->op != COMMAND_CREATE;
}

void stream_set_owes_close(struct handle *handle, bool owes)
{
    handle->inode->rewrite.closes_owed -= handle->rewrite.owes_close;
    handle->inode->rewrite.closes_owed += owes;
    handle->rewrite.owes_close = owes;
}

void stream_flag_change(const struct handle *handle, struct command *command)
{
    if (handle && handle->rewrite.owes_close && !command->claim && changes_content(command))
        command->flags |= COMMAND_UNCLOSED;
}

uint64_t stream_end_number(struct inode *inode, uint64_t delayed)
{
    struct mount *m = inode->mount;
    bool closed =
        inode->rewrite.has_unreported_close || (delayed && !(delayed & REWRITES_NOT_CLOSED));
    inode->rewrite.has_unreported_close = false;
    if (inode->rewrite.closes_owed == 0)
        return m->counters.claim;
    return m->counters.claim | (closed ? REWRITES_STILL_OPEN : REWRITES_EARLY);
}

bool stream_close(struct handle *handle)
{
    bool reports = handle->rewrite.owes_close;
    stream_set_owes_close(handle, false);
    handle->inode->rewrite.has_unreported_close |= reports;
    return reports;
}
