/* SPDX-License-Identifier: MIT */
#include "fuse/ops/propose.h"

#include <errno.h>

#include "fuse/caller/caller.h"
#include "fuse/file/ending.h"
#include "fuse/file/rewrite.h"
#include "fuse/inotify/answers.h"

static void on_change(struct backend_change *change, int status, const struct store_result *result)
{
    struct request *r = map_entry(change, struct request, change);
    r->mount->changing--;
    r->wait = REQUEST_RUNS;
    ending_arrive(r->ending, status);
    if (status == 0)
        status = result->status;
    if (status == -EOWNERDEAD) {
        held_locks_end(r->mount, r->lease);
        status = r->lock.op ? status : -EIO;
    }
    r->changed(r, status, result);
}

static void send_unless_fenced(struct request *r)
{
    const struct backend *backend = r->mount->backend;
    if (r->status < 0) {
        buf_unref(r->change.command);
        ending_arrive(r->ending, -EIO);
        r->changed(r, -EIO, NULL);
        return;
    }
    r->mount->changing++;
    request_wait(r, REQUEST_CHANGES);
    backend->change(backend->ctx, &r->change);
}

void propose(struct request *r, const struct command *command, request_changed_fn *changed)
{
    if (r->replays) {
        answers_change(r, command, changed);
        return;
    }
    struct command leased = *command;
    leased.lease = r->reads_only ? 0 : r->lease;
    int refusal = command_refusal(command->op, store_level(r->mount->store));
    r->claims = command->claim;
    r->ending = ending_board(r->mount, &leased);
    struct buf *encoded = refusal ? NULL : command_encode(&leased);
    if (!encoded) {
        ending_arrive(r->ending, -EINVAL);
        changed(r, refusal ? refusal : -EINVAL, NULL);
        return;
    }
    if (r->keep_sent) {
        buf_unref(r->sent);
        r->sent = buf_ref(encoded);
    }
    r->changed = changed;
    r->change = (struct backend_change){.command = encoded, .done = on_change};
    if (r->reads_only)
        r->status = 0;
    /* A lock has passed the fence, and no UNLOCK may overtake it. */
    if (r->reads_only || r->lock.op)
        send_unless_fenced(r);
    else
        fence_check_request(r, send_unless_fenced);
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

void propose_as_caller(struct request *r, struct command *command, request_changed_fn *changed)
{
    struct command_caller caller;
    bool known = caller_init(&caller, r->fuse);
    if (!known || caller_is_truncated(&caller))
        add_checked_groups(r, command, &caller, known);
    command->caller = caller;
    propose(r, command, changed);
    caller_close(&caller);
}

void propose_later(struct request *r, request_fn *again)
{
    r->queued = true;
    request_prepare_park(r, again);
    rewrite_await_turn(r->handle, &r->waiter);
}
