/* SPDX-License-Identifier: MIT */
#include "fuse/file/propose.h"

#include "fuse/caller/caller.h"
#include "fuse/file/handle.h"
#include "fuse/file/rewrite.h"

static void on_done(void *ctx, int status, const struct store_result *result)
{
    struct request *r = ctx;
    r->changed(r, status, result);
}

struct submit_options propose_options(struct request *r)
{
    return (struct submit_options){.lease = r->lease,
                                   .origin = {.handle = r->handle,
                                              .caller = r->fi.writepage ? 0 : r->caller,
                                              .writeback = r->fi.writepage},
                                   .request = r};
}

void propose_with(struct request *r, const struct command *command,
                  const struct submit_options *options, request_changed_fn *changed)
{
    r->changed = changed;
    if (r->replays)
        r->mount->hooks->answer_replay(r, command);
    else
        submit_change(r->mount, command, options, on_done, r);
}

void propose(struct request *r, const struct command *command, enum submit_target target,
             request_changed_fn *changed)
{
    struct submit_options options = propose_options(r);
    options.target = target;
    propose_with(r, command, &options, changed);
}

/*
 * Where the caller's groups are unknown, or too many, it gets those that matter: of all that the
 * kernel has checked, and has just looked at.
 */
static void add_checked_groups(struct request *r, const struct command *command,
                               struct command_caller *caller, bool known)
{
    const uint64_t checked[] = {command->parent, command->new_parent, command->ino};
    struct store_attr attr;
    for (size_t i = 0; i < sizeof(checked) / sizeof(checked[0]); i++) {
        if (!checked[i] || store_getattr(r->mount->store, checked[i], &attr) != 0)
            continue;
        if (known)
            caller_prefer(caller, r->fuse, attr.gid);
        else
            caller_join(caller, attr.gid);
    }
    if (command->set & COMMAND_SET_GID)
        caller_prefer(caller, r->fuse, command->gid);
}

void propose_as_caller(struct request *r, struct command *command, enum submit_target target,
                       request_changed_fn *changed)
{
    struct command_caller caller;
    bool records_caller = command->op == COMMAND_SETXATTR; /* a TTL does (store/apply/setter.h) */
    bool known = (records_caller ? caller_init_exact : caller_init)(&caller, r->fuse);
    if (!known || caller_is_truncated(&caller))
        add_checked_groups(r, command, &caller, known);
    command->caller = caller;
    propose(r, command, target, changed);
    caller_close(&caller);
}

void propose_later(struct request *r, request_fn *again)
{
    request_park_in_line(r, NULL, &r->handle->inode->progress, again);
    rewrite_await_turn(r->handle, &r->waiter);
}
