/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/rewrite_ending.h"

#include <assert.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/rare.h"
#include "fuse/file/inode.h"
#include "fuse/file/submit.h"
#include "fuse/rewrite/handle_states.h"
#include "fuse/rewrite/layer.h"
#include "fuse/rewrite/stream.h"

enum { END_DELAY_US = 4000 };

/* It counts as running while it is delayed; afterwards its command does. */
struct ending {
    enum ending_state state;
    struct list_link link; /* in mount->rewrites->endings, while it is delayed or has failed */
    struct list_link unconfirmed;
    uint64_t number; /* in that list */
    struct inode *inode;
    uint64_t claim; /* with the flags of stream.h; 0: it discards an O_TMPFILE */
    uint64_t since_us;
    struct ending *next; /* that the same command carries */
};

static struct ending *first_of(const struct list *list)
{
    return list_entry(list_first(list), struct ending, link);
}

static void on_sent(void *ctx, int status, const struct store_result *result);
static void step(struct ending *e, enum ending_event event);

/* A claim of 0 makes a discard. */
static struct ending *new_ending(struct mount *m, uint64_t ino, uint64_t claim)
{
    struct ending *e = memory_alloc(sizeof(*e));
    *e = (struct ending){.inode = inode_get(m, ino), .claim = claim};
    if (claim) {
        e->number = ++m->rewrites->endings.begun;
        list_push_back(&m->rewrites->endings.unconfirmed, &e->unconfirmed);
    }
    return e;
}

/* Piggybacks up to `most` of the oldest ends, and returns their chain. */
static struct ending *load(struct mount *m, struct command *command, uint32_t most)
{
    struct ending *chain = NULL, **last = &chain;
    for (struct ending *e; most > 0 && (e = first_of(&m->rewrites->endings.delayed)); most--) {
        command_add_end(command, (struct command_end){e->inode->link.key, e->claim},
                        m->rewrites->endings.encoded);
        step(e, ENDING_ON_PIGGYBACK);
        *last = e;
        last = &e->next;
    }
    return chain;
}

/* An end that is repeated takes no others along, since it may well fail again. */
static void send_alone(struct ending *e, bool carries)
{
    struct mount *m = e->inode->mount;
    struct command end = {.op = COMMAND_END_REWRITE,
                          .ino = e->inode->link.key,
                          .owner = m->backend->session(m->backend->ctx),
                          .ended = e->claim};
    const struct command discard = {.op = COMMAND_DISCARD, .ino = end.ino};
    carries = carries && !m->hooks->is_buffering(m, end.ino);
    e->next = carries ? load(m, &end, COMMAND_MAX_ENDS - 1) : NULL;
    submit(m, e->claim ? &end : &discard, on_sent, e, NULL);
}

static void enter_state(struct ending *e, bool was_delayed)
{
    struct mount *m = e->inode->mount;
    switch (e->state) {
    case ENDING_NONE:
        list_unlink(&e->unconfirmed);
        inode_put(e->inode);
        memory_free(e);
        break;
    case ENDING_DELAYED:
        assert(!e->inode->rewrite.ending);
        e->inode->rewrite.ending = e;
        m->rewrites->endings.count++;
        list_push_back(&m->rewrites->endings.delayed, &e->link);
        m->running++;
        break;
    case ENDING_SENT:
        send_alone(e, was_delayed);
        break;
    case ENDING_FAILED:
        list_push_back(&m->rewrites->endings.failed, &e->link);
        if (!timer_runs(&m->rewrites->endings.retry))
            timer_start(m->timers, &m->rewrites->endings.retry, TIMER_1_S);
        break;
    default:
        break;
    }
}

/* `e` may be gone afterwards. */
static void step(struct ending *e, enum ending_event event)
{
    struct mount *m = e->inode->mount;
    bool was_delayed = e->state == ENDING_DELAYED;
    assert(was_delayed == (e->inode->rewrite.ending == e));
    assert(list_is_linked(&e->link) == (was_delayed || e->state == ENDING_FAILED));
    list_unlink(&e->link);
    if (was_delayed) {
        e->inode->rewrite.ending = NULL;
        m->rewrites->endings.count--;
    }
    ending_step(&e->state, event);
    enter_state(e, was_delayed);
    if (was_delayed)
        mount_ran(m);
}

static void on_sent(void *ctx, int status, const struct store_result *result)
{
    struct ending *e = ctx;
    rewrite_ending_note_carrier(e->next, result ? 0 : status);
    step(e, result ? ENDING_ON_SUCCESS : ENDING_ON_FAILURE);
}

static void start_timer(struct mount *m)
{
    m->rewrites->endings.requests = m->intake.count;
    timer_start(m->timers, &m->rewrites->endings.timer,
                rare(RARE_EARLY_TIMER) ? TIMER_NOW : TIMER_150_US);
}

void rewrite_ending_send_overdue(struct mount *m, uint64_t now_us)
{
    bool quiet = m->rewrites->endings.requests == m->intake.count && !m->files->changing;
    struct ending *e;
    while ((e = first_of(&m->rewrites->endings.delayed)) &&
           (quiet || now_us >= e->since_us + END_DELAY_US))
        step(e, ENDING_ON_TIMER);
}

static void on_timer(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct rewrite_layer, endings.timer)->mount;
    rewrite_ending_send_overdue(m, clock_mono_us());
    if (m->rewrites->endings.count)
        start_timer(m);
}

static void step_failed(struct mount *m, enum ending_event event)
{
    struct list failed; /* one that fails at once waits for the next round */
    waiters_move(&m->rewrites->endings.failed, &failed);
    list_for_each (link, &failed)
        step(list_entry(link, struct ending, link), event);
}

/* A mount that is coming to rest would never get there without a quorum. */
static void on_retry(struct timer *timer)
{
    struct mount *m = map_entry(timer, struct rewrite_layer, endings.retry)->mount;
    if (m->leaving || m->intake.paused || !m->backend->has_leader(m->backend->ctx))
        timer_start(m->timers, timer, TIMER_1_S);
    else
        step_failed(m, ENDING_ON_TIMER);
}

void endings_init(struct endings *endings)
{
    *endings = (struct endings){.timer.expired = on_timer, .retry.expired = on_retry};
    list_init(&endings->delayed);
    list_init(&endings->failed);
    list_init(&endings->unconfirmed);
}

static void delay_end(struct inode *inode)
{
    struct mount *m = inode->mount;
    if (inode->rewrite.ending) {
        inode->rewrite.ending->claim = stream_end_number(inode, inode->rewrite.ending->claim);
        return;
    }
    struct ending *e = new_ending(m, inode->link.key, stream_end_number(inode, 0));
    e->since_us = clock_mono_us();
    step(e, ENDING_ON_BEGIN);
}

/* On another volume's command it would overtake the buffered writes. */
void rewrite_ending_begin(struct inode *inode)
{
    struct mount *m = inode->mount;
    delay_end(inode);
    if (m->hooks->is_buffering(m, inode->link.key))
        step(inode->rewrite.ending, ENDING_ON_TIMER);
    else if (!timer_runs(&m->rewrites->endings.timer))
        start_timer(m);
}

void rewrite_ending_discard(struct inode *inode)
{
    step(new_ending(inode->mount, inode->link.key, 0), ENDING_ON_DISCARD);
}

void rewrite_ending_resend_failed(struct mount *m)
{
    step_failed(m, ENDING_ON_TIMER);
}

struct ending *rewrite_ending_piggyback(struct mount *m, struct command *command)
{
    const uint32_t most = COMMAND_MAX_ENDS;
    rewrite_ending_resend_failed(m);
    while (m->rewrites->endings.count > most)
        step(first_of(&m->rewrites->endings.delayed), ENDING_ON_TIMER);
    return load(m, command, most);
}

/* A change carries the newest ends, so all that precede it are older than its first. */
bool rewrite_ending_precedes(const struct mount *m, uint64_t begun, const struct ending *carried)
{
    const struct ending *oldest =
        list_entry(list_first(&m->rewrites->endings.unconfirmed), struct ending, unconfirmed);
    return oldest && oldest != carried && oldest->number <= begun;
}

void rewrite_ending_note_carrier(struct ending *carried, int status)
{
    while (carried) {
        struct ending *e = carried;
        carried = e->next;
        step(e, status == 0 ? ENDING_ON_SUCCESS : ENDING_ON_FAILURE);
    }
}

void rewrite_ending_drop_failed(struct mount *m)
{
    step_failed(m, ENDING_ON_DROP);
}

/* ---- A restart in place ---- */

void rewrite_ending_suspend(struct mount *m)
{
    list_for_each_entry (const struct ending, e, &m->rewrites->endings.failed, link) {
        const struct handover_ending record = {.ino = e->inode->link.key, .claim = e->claim};
        array_append(&m->rewrites->endings.suspended, &record, sizeof(record));
    }
    rewrite_ending_drop_failed(m);
}

void rewrite_ending_save_all(struct mount *m, struct handover *h)
{
    struct array *suspended = &m->rewrites->endings.suspended;
    for (size_t at = 0; at < suspended->bytes; at += sizeof(struct handover_ending))
        handover_add_record(h, HANDOVER_ENDING, suspended->data + at,
                            sizeof(struct handover_ending));
    array_free(suspended);
}

void rewrite_ending_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_ending record;
    handover_for_each (cursor, h, HANDOVER_ENDING, record)
        step(new_ending(m, record.ino, record.claim), ENDING_ON_FAILURE);
}
