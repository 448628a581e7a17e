/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn/rewrite_wait.h"

#include "base/thread.h"
#include "fuse/file/handle.h"
#include "fuse/rewrite/descriptor_search.h"
#include "fuse/rewrite/rewrite.h"
#include "store/transaction/steps.h"

struct txn_turn {
    uint64_t ino;
    struct handle *handle;
    bool caller_holds;
};

static struct txn_turn *turn_at(const struct txn_rewrite_wait *turns, size_t i)
{
    return (struct txn_turn *)(void *)turns->files.data + i;
}

static struct txn_turn *last_taken(const struct txn_rewrite_wait *turns)
{
    return turn_at(turns, turns->taken - 1);
}

static void give_up_from(struct txn_rewrite_wait *turns, uint32_t first)
{
    for (; turns->taken > first; turns->taken--) {
        rewrite_end(last_taken(turns)->handle);
        handle_close(last_taken(turns)->handle);
    }
}

static void note_blocker(struct txn_rewrite_wait *turns, uint64_t ino)
{
    size_t count = turns->files.bytes / sizeof(struct txn_turn);
    uint32_t at = 0;
    while (at < count && turn_at(turns, at)->ino < ino)
        at++;
    give_up_from(turns, at);
    if (at < count && turn_at(turns, at)->ino == ino)
        return;
    array_extend(&turns->files, sizeof(struct txn_turn));
    memmove(turn_at(turns, at + 1), turn_at(turns, at), (count - at) * sizeof(struct txn_turn));
    turn_at(turns, at)->ino = ino;
}

void txn_rewrite_wait_take(struct txn_rewrite_wait *turns, struct request *r, uint64_t ino)
{
    debug_assert_thread("loop");
    note_blocker(turns, ino);
    struct txn_turn *next = turn_at(turns, turns->taken++);
    r->handle = next->handle = handle_open(r->mount, next->ino, O_WRONLY, 0);
    r->holder = HOLDER_UNKNOWN;
}

bool txn_rewrite_wait_hold(struct txn_rewrite_wait *turns, struct request *r)
{
    if (rewrite_hold_open(r))
        return true;
    last_taken(turns)->caller_holds = descriptor_search_found_caller(r);
    return false;
}

void txn_rewrite_wait_await(struct txn_rewrite_wait *turns, struct request *r)
{
    struct handle *handle = last_taken(turns)->handle;
    request_park_in_line(r, NULL, rewrite_progress_of(&handle->inode->rewrite), flow_retry);
    rewrite_await_turn(handle, &r->waiter);
}

bool txn_rewrite_wait_any_held(const struct txn_rewrite_wait *turns)
{
    for (uint32_t i = 0; i < turns->taken; i++)
        if (turn_at(turns, i)->caller_holds)
            return true;
    return false;
}

void txn_rewrite_wait_add_held(const struct txn_rewrite_wait *turns, struct array *steps)
{
    for (uint32_t i = 0; i < turns->taken; i++)
        if (turn_at(turns, i)->caller_holds)
            steps_add(steps, &(struct step){.kind = STEP_HOLDS, .number = turn_at(turns, i)->ino});
}

/* The claims of earlier attempts are still in their queues. */
void txn_rewrite_wait_add(struct txn_rewrite_wait *turns, struct command *command,
                          struct array *steps)
{
    txn_rewrite_wait_add_held(turns, steps);
    if (turns->taken == 0)
        return;
    command->ino = last_taken(turns)->ino;
    rewrite_reserve(last_taken(turns)->handle, command);
}

void txn_rewrite_wait_answered(struct txn_rewrite_wait *turns)
{
    if (turns->taken)
        rewrite_reserved(last_taken(turns)->handle);
}

void txn_rewrite_wait_free(struct txn_rewrite_wait *turns)
{
    give_up_from(turns, 0);
    array_free(&turns->files);
}
