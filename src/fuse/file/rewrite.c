/* SPDX-License-Identifier: MIT */
#include "fuse/file/rewrite.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/stretch.h"
#include "fuse/file/descriptor_search.h"
#include "fuse/file/handle.h"
#include "fuse/file/rewrite_ending.h"
#include "fuse/file/stream.h"
#include "fuse/file/waiting_readers.h"

/* Time is counted in ticks, so that a daemon that was stopped or starved blames no writer. */
enum { TICK_MS = 50, IDLE_MS = 250, GUESSED_IDLE_MS = 1000, LONGEST_MS = 2000, CHAIN_MS = 1000 };

/* The store has ended a rewrite: on its way to the loop. */
struct news {
    struct inbox_item item;
    struct mount *mount;
    struct store_rewrite_end end;
};

bool rewrite_by_flags(int flags, bool created)
{
    bool exclusive = created && (flags & O_EXCL) && (flags & O_ACCMODE) == O_WRONLY;
    return !(flags & O_APPEND) && ((flags & O_TRUNC) || exclusive);
}

/* ---- This node's turn ---- */

static void on_tick(struct timer *timer);

static void take_turn(struct handle *handle)
{
    struct mount *m = handle->mount;
    struct rewriter *w = &handle->rewriter;
    w->idle_ms = w->age_ms = w->leaderless_ms = 0;
    if (rewrite_has_turn(w->state))
        return;
    rewrite_step(&w->state, REWRITE_ON_TURN);
    list_push_front(&handle->inode->rewriters, &handle->rewriter.of_inode);
    list_push_front(&m->files.rewriters, &handle->rewriter.of_mount);
    w->tick.expired = on_tick;
    timer_start(&m->timers, &w->tick, TIMER_50_MS);
    handle_record(handle);
}

/*
 * The claim ends when no value is being written under it. With AIO that includes a write that was
 * displaced in flight: it lands on another value, and the mark must hide that until it is restored.
 */
static void end_unused_claim(struct inode *inode)
{
    list_for_each_entry (struct handle, h, &inode->rewriters, rewriter.of_inode)
        if (rewrite_has_claim(h->rewriter.state) || h->rewriter.claiming || h->rewriter.writing)
            return;
    if (inode->orphan_marked)
        store_orphan_mark(inode->mount->store, inode->link.key, false);
    inode->orphan_marked = false;
    if (!inode->claimed)
        return;
    inode->claimed = inode->marked = false;
    inode->chained_us = 0;
    inode->whole_version = inode->rewritten_version;
    rewrite_ending_begin(inode);
    waiting_readers_wake(inode);
}

static void pass_turn(struct inode *inode)
{
    struct waiter *next = waiters_first(&inode->openers);
    inode->progress++;
    if (inode->mount->leaving) {
        waiters_resume(&inode->openers, 0);
    } else if (next && list_is_empty(&inode->rewriters)) {
        rewrite_begin(map_entry(next, struct request, waiter)->handle);
        waiter_resume(next, 0);
    }
}

static void give_up_turn(struct handle *handle)
{
    struct rewriter *w = &handle->rewriter;
    if (!rewrite_has_turn(w->state))
        return;
    assert(!w->claiming);
    rewrite_step(&w->state, REWRITE_ON_TURN_LOST);
    list_remove(&handle->rewriter.of_inode);
    list_remove(&handle->rewriter.of_mount);
    timer_stop(&w->tick);
    handle_record(handle);
    end_unused_claim(handle->inode);
    pass_turn(handle->inode);
}

static bool is_at_rest(const struct rewriter *w)
{
    return !w->claiming && !w->writing;
}

static void drop_copy(struct handle *handle)
{
    struct rewriter *w = &handle->rewriter;
    handle->mount->files.rewrite_copy_bytes -= w->copy_capacity;
    memory_free(w->copy);
    w->copy = NULL;
    w->copy_bytes = w->copy_capacity = 0;
}

/* Whether the thread wrote the value, or opened the file for a writer that has since exited. */
static bool is_author(const struct handle *handle, pid_t thread)
{
    const pid_t writer = handle->rewriter.thread;
    return thread &&
           (thread == writer || (thread == handle->opener && writer && process_has_exited(writer)));
}

void rewrite_yield_previous(struct inode *inode, pid_t thread)
{
    list_for_each_entry (struct handle, h, &inode->rewriters, rewriter.of_inode) {
        struct rewriter *w = &h->rewriter;
        if (w->written && w->state == REWRITE_CLAIMED && is_at_rest(w) && is_author(h, thread)) {
            drop_copy(h);
            w->copy_lost = true;
            give_up_turn(h);
            return;
        }
    }
}

/* A writer that always has its next descriptor open would keep the turn for ever. */
static void yield_next_value(const struct handle *ended)
{
    const struct inode *inode = ended->inode;
    struct handle *next =
        list_entry(list_first(&inode->rewriters), struct handle, rewriter.of_inode);
    if (!next || list_is_empty(&inode->openers))
        return;
    const struct rewriter *w = &next->rewriter;
    bool is_successor = (w->thread && w->thread == ended->rewriter.thread) ||
                        (next->opening_process && next->opening_process == ended->opening_process);
    if (next->opened && is_successor && !w->written && w->state == REWRITE_TURN && is_at_rest(w))
        give_up_turn(next);
}

bool rewrite_overlaps_value(const struct handle *handle)
{
    list_for_each_entry (const struct handle, h, &handle->inode->rewriters, rewriter.of_inode)
        if (h != handle && h->rewriter.written)
            return true;
    return false;
}

static bool may_prolong_chain(const struct request *r)
{
    const struct handle *handle = r->handle;
    if (r->replays || !handle_writes(handle) || (handle->flags & O_APPEND) ||
        rewrite_is_active(handle->rewriter.state))
        return false;
    list_for_each_entry (const struct handle, h, &handle->inode->rewriters, rewriter.of_inode)
        if (h->opening_process && h->opening_process == handle->opening_process)
            return true;
    return false;
}

bool rewrite_hold_chain(struct request *r)
{
    struct inode *inode = r->handle->inode;
    if (!inode->chained_us || clock_mono_us() < inode->chained_us + stretched(CHAIN_MS) * 1000 ||
        !may_prolong_chain(r))
        return false;
    if (rewrite_by_flags(r->handle->flags, false))
        request_park_in_line(r, &inode->openers, &inode->progress, flow_retry);
    else /* it needs no turn, and the end of the claim wakes readers */
        request_park(r, &inode->readers, flow_retry);
    return true;
}

void rewrite_begin(struct handle *handle)
{
    if (!rewrite_is_active(handle->rewriter.state)) /* a creation may never note its base */
        handle->rewriter.base_tree_replacements = handle->mount->files.tree_replacements;
    rewrite_step(&handle->rewriter.state, REWRITE_ON_BEGIN);
    handle->rewriter.thread = handle->opener;
    if (rewrite_is_enabled(handle->mount))
        take_turn(handle);
    handle_states_check(handle);
}

bool rewrite_hold_open(struct request *r)
{
    struct inode *inode = r->handle->inode;
    if (r->mount->leaving) {
        request_reply(r, -ENOTCONN);
        return true;
    }
    if (rewrite_is_active(r->handle->rewriter.state))
        return false;
    rewrite_yield_previous(inode, r->handle->opener);
    if (!list_is_empty(&inode->rewriters)) {
        if (descriptor_search_hold(r, inode))
            return true;
        if (r->holder == HOLDER_NO) {
            request_park_in_line(r, &inode->openers, &inode->progress, flow_retry);
            return true;
        }
    }
    rewrite_begin(r->handle);
    return false;
}

void rewrite_move(struct handle *handle, uint64_t ino)
{
    struct rewriter *w = &handle->rewriter;
    uint32_t claiming = w->claiming; /* that claim has gone to the file that was found */
    bool had_turn = rewrite_has_turn(w->state), ending = w->state == REWRITE_ENDING;
    w->claiming = 0;
    give_up_turn(handle);
    handle_move(handle, ino);
    w->turns = handle->inode->turns - 1; /* a turn may have been missed: ask again */
    w->claiming = claiming;
    if (!had_turn)
        return;
    rewrite_step(&w->state, REWRITE_ON_BEGIN);
    take_turn(handle);
    if (ending)
        rewrite_step(&w->state, REWRITE_ON_END);
}

/* ---- Ending ---- */

void rewrite_end(struct handle *handle)
{
    bool had_value = rewrite_has_turn(handle->rewriter.state) && handle->rewriter.written;
    if (handle->rewriter.state == REWRITE_DISPLACED && handle->inode->claimed &&
        !handle->inode->chained_us)
        handle->inode->chained_us = clock_mono_us();
    rewrite_step(&handle->rewriter.state, REWRITE_ON_END);
    drop_copy(handle);
    handle_record(handle);
    if (!handle->rewriter.claiming) /* else its result does that */
        give_up_turn(handle);
    if (had_value)
        yield_next_value(handle);
    handle_states_check(handle);
}

void rewrite_request_end(struct inode *inode)
{
    inode->claimed = true;
    end_unused_claim(inode);
}

/* Without a leader, reporting a close would only delay the exit: the lease or the session does. */
void rewrite_end_all(struct mount *m)
{
    bool has_leader = m->backend->has_leader(m->backend->ctx);
    list_for_each_entry (struct handle, handle, &m->files.handles, of_mount) {
        handle_set_owes_close(handle, handle->owes_close && has_leader);
        if (stream_close(handle))
            rewrite_request_end(handle->inode);
    }
    list_for_each (link, &m->files.rewriters)
        rewrite_end(list_entry(link, struct handle, rewriter.of_mount));
}

/* A planned stop does not wait for an idle writer, but its gap must not let values mix either. */
static bool is_left_to_successor(const struct mount *m, const struct rewriter *w)
{
    return m->intake.is_stopping && w->written && w->idle_ms >= stretched(IDLE_MS);
}

bool rewrite_is_in_progress(const struct mount *m, pid_t thread)
{
    list_for_each_entry (const struct rewriter, w, &m->files.rewriters, of_mount)
        if ((w->state != REWRITE_TURN || w->claiming || w->written) &&
            !is_left_to_successor(m, w) && (!thread || w->thread == thread))
            return true;
    return false;
}

void rewrite_age_all(struct mount *m)
{
    list_for_each_entry (struct handle, handle, &m->files.rewriters, rewriter.of_mount)
        handle->rewriter.age_ms = (uint32_t)stretched(LONGEST_MS);
}

uint64_t rewrite_spare_ms(const struct handle *handle)
{
    uint64_t half_ms = stretched(LONGEST_MS) / 2, age_ms = handle->rewriter.age_ms;
    if (!rewrite_is_active(handle->rewriter.state))
        return half_ms;
    return age_ms < half_ms ? half_ms - age_ms : 0;
}

static bool is_idle(struct handle *handle)
{
    struct rewriter *w = &handle->rewriter;
    const struct request_activity *now = request_activity_of(handle->mount, w->thread);
    bool idle =
        !w->writing && (!w->thread || (now->outstanding == 0 && now->finished == w->activity));
    w->activity = now->finished;
    return idle;
}

/* Without a leader it does not age; but then it must not keep this node's openers for ever. */
static bool is_ageing(struct handle *handle)
{
    const struct backend *backend = handle->mount->backend;
    struct rewriter *w = &handle->rewriter;
    if (backend->has_leader(backend->ctx))
        return true;
    w->leaderless_ms += TICK_MS;
    return w->leaderless_ms > backend->timeout_ms;
}

static void on_tick(struct timer *timer)
{
    struct handle *handle = map_entry(timer, struct handle, rewriter.tick);
    struct mount *m = handle->mount;
    struct rewriter *w = &handle->rewriter;
    timer_start(&m->timers, &w->tick, TIMER_50_MS);
    if (w->claiming || !handle->opened || !list_is_empty(&handle->inode->claims) ||
        m->intake.paused)
        return;
    w->idle_ms = is_idle(handle) ? w->idle_ms + TICK_MS : 0;
    if (w->idle_ms >= stretched(IDLE_MS) && handle_has_request(handle, true))
        w->idle_ms = 0; /* another thread's write waits, as for its barrier */
    if (is_left_to_successor(m, w))
        return;
    w->age_ms += is_ageing(handle) ? TICK_MS : 0;
    uint32_t most_idle_ms = w->guessed && !w->written ? GUESSED_IDLE_MS : IDLE_MS;
    if (w->idle_ms < stretched(most_idle_ms) && w->age_ms < stretched(LONGEST_MS) && !m->leaving)
        return;
    m->requests.op_stats.rewrite_timeouts += w->state != REWRITE_TURN;
    if (w->written)
        rewrite_end(handle);
    else
        give_up_turn(handle);
}

/* ---- Claims ---- */

static void claim(struct handle *handle, struct command *command, bool displaces)
{
    struct rewriter *w = &handle->rewriter;
    if (!rewrite_has_turn(w->state))
        take_turn(handle);
    w->claiming++;
    w->turns = handle->inode->turns;
    w->displaces = displaces;
    command->claim = ++handle->mount->counters.claim;
}

void rewrite_reserve(struct handle *handle, struct command *command)
{
    claim(handle, command, false);
}

void rewrite_reserved(struct handle *handle)
{
    handle->rewriter.claiming--;
    handle->inode->claimed = true;
    rewrite_step(&handle->rewriter.state, REWRITE_ON_CLAIM);
}

static bool is_same_writer(const struct rewriter *a, const struct rewriter *b)
{
    return a->thread == b->thread && (a->thread || a->files == b->files);
}

/* One thread with two descriptors does not race itself: it gets what a local disk would give. */
static void displace_others(struct handle *handle)
{
    list_for_each_entry (struct handle, h, &handle->inode->rewriters, rewriter.of_inode) {
        struct rewriter *w = &h->rewriter;
        if (h != handle && !w->written)
            rewrite_step(&w->state, REWRITE_ON_SUPERSEDE);
        else if (is_same_writer(w, &handle->rewriter))
            rewrite_step(&w->state, REWRITE_ON_INTACT);
        else
            rewrite_step(&w->state, REWRITE_ON_DISPLACE);
    }
}

static bool has_other_writer(const struct handle *handle)
{
    list_for_each_entry (struct handle, h, &handle->inode->rewriters, rewriter.of_inode)
        if (h != handle && h->rewriter.written && !is_same_writer(&h->rewriter, &handle->rewriter))
            return true;
    return false;
}

static void note_claimed(struct handle *handle, int status, const struct store_result *result)
{
    struct inode *inode = handle->inode;
    struct rewriter *w = &handle->rewriter;
    bool granted = status == 0 && result;
    assert(w->claiming && rewrite_has_turn(w->state));
    w->claiming--;
    if (granted || status == REWRITES_QUEUED || status == -ETIMEDOUT || status == -EINTR) {
        inode->claimed = true;
        handle_set_owes_close(handle, true);
        rewrite_step(&w->state, REWRITE_ON_CLAIM);
    }
    if (granted && w->displaces)
        displace_others(handle);
    if (granted && !w->written)
        take_turn(handle); /* its time starts afresh */
    if (granted || status == REWRITES_QUEUED)
        inode->marked = granted;
    if (w->state == REWRITE_ENDING && !w->claiming)
        give_up_turn(handle);
    end_unused_claim(inode);
    waiting_readers_wake(inode); /* some may have its descriptor */
}

void rewrite_await_turn(struct handle *handle, struct waiter *waiter)
{
    struct inode *inode = handle->inode;
    waiters_add(&inode->claims, waiter);
    waiter_poll(waiter, &handle->mount->timers, TIMER_250_MS);
    if (inode->turns != handle->rewriter.turns) /* announced before the result came */
        waiter_resume(waiter, 0);
}

static void on_news(struct inbox_item *item)
{
    struct news *news = (struct news *)item;
    struct mount *m = news->mount;
    const struct store_rewrite_end *end = &news->end;
    if (inode_find(m, end->attr.ino)) {
        struct inode *inode = inode_get(m, end->attr.ino);
        inode->progress++;
        waiting_readers_note_end(inode, end);
        if (end->removed || end->next_session == m->backend->session(m->backend->ctx)) {
            inode->turns++;
            waiters_resume(&inode->claims, 0);
        }
        inode_put(inode);
    }
    buf_unref(end->value);
    memory_free(news);
}

void mount_rewrite_ended(struct mount *m, const struct store_rewrite_end *end)
{
    if (!end->next_session && !end->removed && !mount_has_readers(m, end->attr.ino))
        return;
    struct news *news = memory_alloc(sizeof(*news));
    *news = (struct news){.item.deliver = on_news, .mount = m, .end = *end};
    buf_ref(end->value);
    inbox_put(m->inbox, &news->item);
}

/* ---- Emptying ---- */

void rewrite_note_base(struct handle *handle, uint64_t version)
{
    handle->rewriter.base_version = version;
    handle->rewriter.base_plain_changes = handle->inode->plain_changes;
    handle->rewriter.base_tree_replacements = handle->mount->files.tree_replacements;
    handle->rewriter.base_us = clock_mono_us();
    handle->rewriter.is_in_doubt = false;
    handle->rewriter.copy_lost = false;
}

static void skip_changes(struct handle *handle)
{
    handle->rewriter.base_tree_replacements = handle->mount->files.tree_replacements - 1;
}

bool rewrite_has_skipped_changes(const struct handle *handle)
{
    return handle->rewriter.base_tree_replacements != handle->mount->files.tree_replacements;
}

/* A replayed or buffered result has another change's version, and the last one's is outdated. */
static void note_version(struct handle *handle, const struct store_result *result)
{
    if (rewrite_has_turn(handle->rewriter.state))
        handle->inode->rewritten_version = result->replayed ? 0 : result->attr.version;
}

void rewrite_empty(struct handle *handle, struct command *command)
{
    if (rewrite_is_active(handle->rewriter.state) && rewrite_is_enabled(handle->mount))
        claim(handle, command, true);
}

void rewrite_note_outcome(struct handle *handle, int status)
{
    if (status == 0)
        handle->inode->truncated_version = 0;
    else if (status == -ETIMEDOUT || status == -EINTR)
        handle->rewriter.is_in_doubt = true;
}

void rewrite_emptied(struct handle *handle, bool claimed, int status,
                     const struct store_result *result)
{
    rewrite_note_outcome(handle, status);
    if (status == 0 && result) {
        rewrite_note_base(handle, result->attr.version);
        handle->rewriter.has_other_value = has_other_writer(handle);
        if (result->attr.size_bytes > 0) /* a replayed result shows the file as it is now */
            skip_changes(handle);
        note_version(handle, result);
    }
    if (claimed)
        note_claimed(handle, status, result);
    handle_states_check(handle);
}

/* ---- Writing ---- */

void rewrite_note_plain_change(struct mount *m, uint64_t ino, struct handle *handle)
{
    struct inode *inode = inode_find(m, ino);
    if (inode) {
        inode->plain_changes++;
        inode->rewritten_version = 0;
    }
    if (inode && inode->has_idle_rewrite) { /* which replaces nothing now, also after a crash */
        inode->has_idle_rewrite = false;
        list_for_each_entry (struct handle, h, &inode->handles, of_inode)
            handle_record(h);
    }
    if (handle)
        handle->rewriter.copy_lost = true;
}

/* Its truncation was meant to go with its first write, and still does unless others have written.
 */
static bool was_deferred(const struct handle *handle)
{
    return (handle->flags & (O_ACCMODE | O_TRUNC)) == (O_WRONLY | O_TRUNC);
}

/* The version at which the handle has last emptied the file, also by a command that timed out. */
static uint64_t own_version(const struct handle *handle)
{
    const struct rewriter *w = &handle->rewriter;
    return max_of(w->base_version, w->is_in_doubt ? handle->inode->truncated_version : 0);
}

static bool meets_other_value(const struct handle *handle)
{
    const struct rewriter *w = &handle->rewriter;
    const uint64_t version = own_version(handle);
    return handle_may_replace(handle) && ((w->has_other_value && version == w->base_version) ||
                                          handle->inode->emptied_version > version);
}

bool rewrite_is_blind(const struct handle *handle, uint64_t offset)
{
    if (!rewrite_has_skipped_changes(handle) || handle->inode->orphan)
        return false;
    if (handle->deferred)
        return offset > 0 && was_deferred(handle);
    return offset == 0 && handle_may_replace(handle) && !meets_other_value(handle);
}

bool rewrite_finds_content(const struct handle *handle, const struct store_attr *attr)
{
    const bool is_old = handle->deferred && attr->version == handle->rewriter.base_version;
    return attr->size_bytes > 0 && attr->nlink > 0 && !is_old;
}

/*
 * A range must not carry a truncation that another node has overtaken. A value saves the wait, and
 * no other node can change an orphan. A late first write must not be in flight when it turns blind.
 */
bool rewrite_needs_barrier(const struct handle *handle, uint64_t offset)
{
    const struct rewriter *w = &handle->rewriter;
    if (handle->inode->orphan)
        return false;
    if (was_deferred(handle))
        return handle->deferred ? offset > 0 : handle_may_replace(handle);
    return !handle->deferred && offset == 0 && handle_may_replace(handle) &&
           (w->is_in_doubt || rewrite_has_skipped_changes(handle) ||
            clock_mono_us() >= w->base_us + IDLE_MS * UINT64_C(1000));
}

static bool replaces(const struct handle *handle)
{
    bool unchanged = handle->inode->changed_version <= own_version(handle);
    return meets_other_value(handle) ||
           (handle_may_replace(handle) && was_deferred(handle) && unchanged);
}

bool rewrite_write_empties(const struct handle *handle, const struct command *command)
{
    return command->op == COMMAND_WRITE && command->offset == 0 &&
           !(command->flags & COMMAND_APPEND) && replaces(handle);
}

/* One byte at a large offset takes a large copy, so their sum is limited. Small ones always fit. */
static bool grow_copy(struct handle *handle, size_t bytes)
{
    enum { SMALL_COPY_BYTES = 16 * 1024, ALL_COPIES_BYTES = 128 * 1024 * 1024 };
    struct rewriter *w = &handle->rewriter;
    size_t capacity = bytes > 2 * w->copy_capacity ? bytes : 2 * w->copy_capacity;
    size_t all = handle->mount->files.rewrite_copy_bytes - w->copy_capacity + capacity;
    if (bytes > SMALL_COPY_BYTES && all > ALL_COPIES_BYTES)
        return false;
    handle->mount->files.rewrite_copy_bytes = all;
    w->copy_capacity = capacity;
    w->copy = memory_realloc(w->copy, capacity);
    return true;
}

static void add_to_copy(struct handle *handle, const struct command *write)
{
    struct rewriter *w = &handle->rewriter;
    uint64_t end = write->offset + write->data_bytes;
    w->copy_lost = w->copy_lost || end > STORE_VALUE_BYTES ||
                   (end > w->copy_capacity && !grow_copy(handle, end));
    if (w->copy_lost || end == 0)
        return;
    if (write->offset > w->copy_bytes)
        memset(w->copy + w->copy_bytes, 0, write->offset - w->copy_bytes);
    memcpy(w->copy + write->offset, write->data, write->data_bytes);
    w->copy_bytes = end > w->copy_bytes ? end : w->copy_bytes;
}

static bool is_intact(const struct handle *handle)
{
    const struct rewriter *w = &handle->rewriter;
    return w->may_be_intact && handle->inode->emptied_version <= w->base_version &&
           !rewrite_has_skipped_changes(handle);
}

void rewrite_write(struct request *r, struct command *command)
{
    struct handle *handle = r->handle;
    struct rewriter *w = &handle->rewriter;
    if (command->flags & COMMAND_APPEND)
        rewrite_end(handle); /* fcntl(2) has set O_APPEND */
    if (!rewrite_is_active(w->state)) {
        rewrite_note_plain_change(r->mount, handle_ino(handle), NULL);
        return;
    }
    if (rewrite_write_empties(handle, command))
        command->flags |= COMMAND_TRUNCATE;
    if (!w->written && command->offset > 0) /* a range, which starts no value */
        rewrite_note_plain_change(r->mount, handle_ino(handle), NULL);
    if (!rewrite_is_enabled(r->mount))
        return;
    w->thread = r->caller;
    w->files = r->fi.lock_owner;
    w->writing = true;
    handle->inode->written_version = 0;
    w->expects_empty = command->op == COMMAND_WRITE && command->offset == 0 &&
                       !(command->flags & COMMAND_TRUNCATE);
    if (!w->written) {
        w->copy_bytes = 0;
        w->copy_lost = w->copy_lost && !(command->flags & COMMAND_TRUNCATE);
    }
    add_to_copy(handle, command);
    if (rewrite_is_displaced(w->state)) /* holding an open might stall a value half way */
        handle->inode->chained_us = 0;
    w->may_be_intact = is_intact(handle);
    if (rewrite_is_displaced(w->state) && !w->copy_lost && !w->may_be_intact) {
        command->flags |= COMMAND_TRUNCATE;
        command->offset = 0;
        command->data = w->copy;
        command->data_bytes = (uint32_t)w->copy_bytes;
    }
    if (!w->written || w->state != REWRITE_CLAIMED)
        claim(handle, command, command->flags & COMMAND_TRUNCATE);
}

/* Then the write has had its effect. Making it again would undo the other value. */
static bool is_replaced_since_write(const struct inode *inode)
{
    return inode->written_version && inode->emptied_version > inode->written_version;
}

bool rewrite_written(struct handle *handle, bool claimed, int status,
                     const struct store_result *result)
{
    struct rewriter *w = &handle->rewriter;
    /*
     * Another value may have landed while it was in flight: a sharer's, or after the leader has
     * ended the claim. The mark still hides the mixture, and restoring removes it.
     */
    const bool has_tail = status == 0 && result->attr.size_bytes > w->copy_bytes &&
                          handle_may_replace(handle) && rewrite_has_skipped_changes(handle);
    bool mixed = claimed ? w->expects_empty && (meets_other_value(handle) || has_tail)
                         : rewrite_is_displaced(w->state);
    mixed = mixed || (w->may_be_intact && !is_intact(handle));
    const bool restores = status == 0 && mixed && !w->copy_lost;
    const bool again = restores && !is_replaced_since_write(handle->inode);
    w->writing = false;
    if (status == 0)
        note_version(handle, result);
    if (claimed)
        note_claimed(handle, status, result);
    if (status == 0) {
        w->written = true;
        w->may_be_intact = false;
        rewrite_step(&w->state,
                     restores && rewrite_is_active(w->state) ? REWRITE_ON_MIX : REWRITE_ON_INTACT);
        w->idle_ms = 0;
    } else if (status != REWRITES_QUEUED && w->written) {
        w->copy_lost = true;
    }
    if (status == 0 && (!rewrite_has_turn(w->state) || result->attr.size_bytes > STORE_VALUE_BYTES))
        rewrite_end(handle);
    if (!again)
        end_unused_claim(handle->inode);
    handle_states_check(handle);
    return again && rewrite_is_active(w->state);
}

/* ---- A restart in place ---- */

void rewrite_save_all(struct mount *m, struct handover *h)
{
    list_for_each_entry (const struct handle, handle, &m->files.handles, of_mount) {
        const struct rewriter *w = &handle->rewriter;
        const bool is_left = !rewrite_is_displaced(w->state) && is_left_to_successor(m, w);
        const bool is_displaced = rewrite_is_displaced(w->state) || is_left;
        const uint64_t base_version = is_left ? handle->inode->emptied_version : w->base_version;
        const bool has_skipped = !w->written && rewrite_has_skipped_changes(handle);
        const struct handover_rewrite record = {.handle = handle->id.key,
                                                .is_rewrite = rewrite_is_active(w->state),
                                                .written = w->written,
                                                .has_turn = rewrite_has_turn(w->state),
                                                .has_claim = rewrite_has_claim(w->state),
                                                .displaced = is_displaced,
                                                .may_be_intact = is_left || is_intact(handle),
                                                .base_version = base_version,
                                                .base_plain_changes = w->base_plain_changes,
                                                .truncated_another = w->has_other_value,
                                                .has_skipped = has_skipped,
                                                .is_in_doubt = w->is_in_doubt,
                                                .copy_lost = w->copy_lost,
                                                .thread = (uint32_t)w->thread,
                                                .files = w->files,
                                                .age_ms = w->age_ms,
                                                .guessed = w->guessed,
                                                .owes_close = handle->owes_close};
        if (!handle_writes(handle) && !rewrite_is_active(w->state))
            continue;
        handover_add(h, HANDOVER_REWRITE, record);
        handover_add_data(h, w->copy, w->copy_bytes);
    }
}

static void restore_state(struct handle *handle, const struct handover_rewrite *record)
{
    enum rewrite_state *state = &handle->rewriter.state;
    if (!record->is_rewrite)
        return;
    rewrite_step(state, REWRITE_ON_BEGIN);
    if (!record->has_turn)
        return;
    take_turn(handle);
    if (record->displaced)
        rewrite_step(state, REWRITE_ON_DISPLACE);
    if (record->has_claim)
        rewrite_step(state, REWRITE_ON_CLAIM);
}

/* Version 0.2.0 does not say so. A handle that has written with such flags has had a claim. */
static bool owes_close(const struct handle *handle, const struct handover_rewrite *record)
{
    bool was_rewrite = record->is_rewrite || rewrite_by_flags(handle->flags, true);
    return record->owes_close || record->has_claim ||
           (was_rewrite && record->written && handle->mount->counters.claim);
}

void rewrite_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_rewrite record;
    handover_for_each (cursor, h, HANDOVER_REWRITE, record) {
        struct handle *handle = handle_find(m, record.handle);
        struct rewriter *w = &handle->rewriter;
        add_to_copy(handle, &(struct command){.data = cursor.data,
                                              .data_bytes = (uint32_t)cursor.data_bytes});
        w->written = record.written;
        w->guessed = record.guessed;
        w->may_be_intact = record.may_be_intact;
        handle_set_owes_close(handle, owes_close(handle, &record));
        restore_state(handle, &record);
        w->base_version = record.base_version;
        w->base_plain_changes = (uint32_t)record.base_plain_changes;
        w->has_other_value = record.truncated_another;
        w->is_in_doubt = record.is_in_doubt;
        if (record.has_skipped)
            skip_changes(handle);
        w->copy_lost = w->copy_lost || record.copy_lost;
        w->thread = (pid_t)record.thread;
        w->files = record.files;
        w->age_ms = (uint32_t)record.age_ms;
    }
}
