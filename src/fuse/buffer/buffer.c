/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/buffer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/report.h"
#include "base/thread.h"
#include "fuse/buffer/admission.h"
#include "fuse/buffer/delegation.h"
#include "fuse/buffer/loss.h"
#include "fuse/buffer/recall_wait.h"
#include "fuse/keeper/ledger.h"
#include "store/buffering/buffering.h"
#include "store/volumes.h"

static const char *test_hook(void)
{
#ifdef RAFTFS_HOOKS
    const char *text = getenv("RAFTFS_DELEGATE");
    return text ? text : "";
#else
    return "";
#endif
}

/* It counts as running, so that the mount does not end half way through. */
static void on_tick(struct timer *timer)
{
    struct buffer *b = map_entry(timer, struct buffer, tick);
    b->mount->running++;
    recall_report_revoked(b);
    delegation_advance_all(b);
    waiters_resume(&b->waiters, 0);
    admission_advance_all(b);
    const bool is_needed = !list_is_empty(&b->busy) || !list_is_empty(&b->followers);
    delegation_set_idle_aside(b);
    if (is_needed)
        buffer_keep_ticking(b);
    mount_ran(b->mount);
}

struct buffer *buffer_new(struct mount *m)
{
    struct buffer *b = memory_alloc(sizeof(*b));
    *b = (struct buffer){.mount = m,
                         .tick.expired = on_tick,
                         .is_eager = *test_hook() != 0,
                         .is_lazy = strcmp(test_hook(), "lazy") == 0};
    b->hold = b->is_lazy ? BUFFER_HOLDS_UNAWAITED : BUFFER_HOLDS_NONE;
    map_init(&b->delegations);
    list_init(&b->busy);
    list_init(&b->idle);
    list_init(&b->followers);
    list_init(&b->strays);
    list_init(&b->arrivals);
    list_init(&b->unjudged);
    list_init(&b->waiters);
    return b;
}

void buffer_free(struct buffer *b)
{
    timer_stop(&b->tick);
    delegation_free_all(b);
    loss_free_all(b);
    array_free(&b->unsent);
    array_free(&b->cached_looks);
    array_free(&b->causes);
    memory_free(b);
}

void buffer_open(struct mount *m)
{
    m->buffer->is_open = true;
    if (store_has_delegations(m->store))
        buffer_wake(m->buffer);
}

void buffer_inherit(struct mount *m, const struct ledger *ledger)
{
    const struct backend_numbering now = m->backend->numbering(m->backend->ctx);
    if (m->backend->is_client || ledger->head->cluster != now.cluster ||
        ledger->head->boot > now.boot) {
        spool_report_losses(ledger, "the data directory has another cluster now, or has gone back");
        return;
    }
    for (size_t i = 0; i < LEDGER_SPOOLS; i++)
        if (ledger->head->spools[i].volume)
            delegation_inherit(m->buffer, ledger, &ledger->head->spools[i]);
    buffer_set_uninformed(m, ledger->head->is_uninformed);
}

void buffer_set_uninformed(struct mount *m, bool is_uninformed)
{
    m->buffer->is_uninformed = is_uninformed;
    if (m->ledger)
        ledger_publish(&m->ledger->head->is_uninformed, is_uninformed);
}

bool buffer_is_uninformed(const struct mount *m)
{
    return m->buffer->is_uninformed;
}

void buffer_close(struct mount *m, bool is_kept)
{
    delegation_end_stranded(m->buffer, is_kept);
}

struct naming {
    uint32_t volume;
    char text[256];
};

static void name_volume(void *ctx, const struct store_volume *volume, const char *path)
{
    struct naming *naming = ctx;
    if (volume->id == naming->volume)
        snprintf(naming->text, sizeof(naming->text), "%s", path);
}

static void report_unsent(const struct mount *m, const struct unsent_queue *q)
{
    struct naming naming = {.volume = q->volume};
    snprintf(naming.text, sizeof(naming.text), "with id=%" PRIu32, q->volume);
    (void)store_list_volumes(m->store, name_volume, &naming); /* or the ID has to do */
    if (q->is_kept)
        report_warn("%" PRIu64 " buffered changes (%" PRIu64 " bytes) of the volume %s are not "
                    "durable, and wait in the keeper: start this node again before -o linger ends",
                    q->changes, q->bytes, naming.text);
    else if (m->buffer->lag.pause_us)
        report_error("the stop cannot confirm %" PRIu64 " buffered changes (%" PRIu64 " bytes) of "
                     "the volume %s: this node has sent them, but its store fails or lags. On "
                     "another node, check the files that were last written there",
                     q->changes, q->bytes, naming.text);
    else
        report_error("the stop drops %" PRIu64 " buffered changes (%" PRIu64 " bytes) of the "
                     "volume %s, which it could not commit. Check the files that were last written "
                     "there. With -o stop=linger, a stop without a quorum keeps such changes",
                     q->changes, q->bytes, naming.text);
}

enum mount_unsent buffer_report_unsent(struct mount *m)
{
    debug_assert_thread("main");
    const struct array *unsent = &m->buffer->unsent;
    const struct unsent_queue *queues = (const struct unsent_queue *)unsent->data;
    enum mount_unsent worst = MOUNT_UNSENT_NONE;
    for (size_t i = 0; i < unsent->bytes / sizeof(*queues); i++) {
        report_unsent(m, &queues[i]);
        if (worst != MOUNT_UNSENT_DROPPED)
            worst = queues[i].is_kept ? MOUNT_UNSENT_KEPT : MOUNT_UNSENT_DROPPED;
    }
    return worst;
}

static bool is_sending(const struct buffer *b)
{
    list_for_each_entry (const struct delegation, d, &b->busy, in_use)
        if (d->is_sending)
            return true;
    return false;
}

int buffer_obey(struct mount *m, const char *word)
{
    struct buffer *b = m->buffer;
    if (strcmp(word, "keep") == 0) {
        b->hold = BUFFER_HOLDS_UNAWAITED;
    } else if (strcmp(word, "stall") == 0) {
        b->hold = BUFFER_HOLDS_ALL;
        return is_sending(b) ? -EBUSY : 0;
    } else if (strcmp(word, "forfeit") == 0) {
        b->hold = BUFFER_HOLDS_NONE;
        delegation_forfeit_all(b);
    } else {
        return -ENODATA;
    }
    buffer_wake(b);
    return 0;
}

void buffer_note_applied(struct mount *m)
{
    debug_assert_thread("loop");
    struct buffer *b = m->buffer;
    const uint64_t version = store_buffering_version(m->store);
    if (version == b->seen_version || !b->is_open)
        return;
    b->seen_version = version;
    buffer_wake(b);
}
