/* SPDX-License-Identifier: MIT */
/*
 * inflow.c - turns the member's items into jobs for the apply thread, and acts on their results.
 *
 * With consistency=local, an item that leaves a file half rewritten is *held back* until the item
 * that completes it, or an outage could freeze half a value. A writer that takes long cannot stop
 * the replica, though: after HOLD_MS, all that is held is applied.
 */
#include <assert.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/stretch.h"
#include "client/client_state.h"
#include "fuse/special/event_line.h"

enum {
    HOLD_MS = 2000,
    HELD_BYTES = 16 * 1024 * 1024,
    PENDING_BYTES = 2 * 1024 * 1024, /* beyond that the connection is not read */
    SAVE_MS = 60 * 1000,             /* the age that is shown after a crash is that much too high */
};

/* ---- The notes ---- */

static void note_age(struct client *c)
{
    int64_t age_ms = client_age_ms(c);
    if (age_ms >= 0)
        c->notes.current_ns = clock_real_ns() - (uint64_t)age_ms * 1000000;
}

void inflow_save_notes(struct client *c)
{
    if (c->closing || c->notes.welcome.cluster == 0)
        return;
    note_age(c);
    c->inflow.saved_ms_ago = 0;
    replica_add(c->replica, job_new(JOB_NOTES, 0, cache_dir_encode(&c->notes)));
}

/* ---- Holding back ---- */

static bool is_holding(const struct inflow *in)
{
    return !list_is_empty(&in->held);
}

static struct job *pop_held(struct inflow *in)
{
    return list_entry(list_pop_front(&in->held), struct job, link);
}

/* Until another volume's copy is installed, a crash could leave either. */
static void disown_if_replaced(struct client *c)
{
    struct cache_notes *notes = &c->notes;
    if (notes->cluster == 0 ||
        (notes->cluster == notes->welcome.cluster && notes->volume == notes->welcome.volume))
        return;
    report_warn("%s has a replica of another %s: replacing it", c->options->data_dir,
                notes->cluster == notes->welcome.cluster ? "volume" : "cluster");
    notes->cluster = 0;
    inflow_save_notes(c);
}

static void release(struct client *c)
{
    struct inflow *in = &c->inflow;
    for (struct job *job; (job = pop_held(in));) {
        if (job->kind == JOB_INSTALL)
            disown_if_replaced(c);
        replica_add(c->replica, job);
    }
    in->held_bytes = in->held_ms = 0;
}

static void hold(struct inflow *in, struct job *job)
{
    list_push_back(&in->held, &job->link);
    in->held_bytes += sizeof(*job) + (job->data ? job->data->bytes : 0);
}

static bool is_awaited(struct client *c)
{
    return c->barriers.urgent > c->barriers.passed || changes_pending(c->session.changes);
}

static void add_item(struct client *c, struct job *job)
{
    struct inflow *in = &c->inflow;
    hold(in, job);
    if (job->renumbers || !in->item.partial || !c->local_reads || in->held_bytes > HELD_BYTES ||
        is_awaited(c))
        release(c);
}

/* Until its session is open, a credential's changes are those of an earlier run. */
static uint64_t own_credential(const struct client *c)
{
    return session_number(c) && !c->session.displaced ? c->notes.welcome.credential : 0;
}

/* ---- Receiving ---- */

/*
 * A cluster that is new or has gone back gives out the same inode numbers again. Members of 0.3.0
 * do not say that a replica has diverged, nor can others if it is corrupt.
 */
static bool copy_renumbers(const struct client *c)
{
    const struct inflow *in = &c->inflow;
    return in->diverged || in->cluster != c->notes.welcome.cluster ||
           in->item.index < store_applied_index(c->store);
}

/* Changes that wait to be sent could reach other files than they were meant for. */
static struct job *new_install_job(struct client *c)
{
    struct job *job = job_new(JOB_INSTALL, 0, NULL);
    job->renumbers = copy_renumbers(c);
    c->inflow.renumberings += job->renumbers;
    if (job->renumbers)
        session_abandon_changes(c);
    return job;
}

static bool take_item(struct client *c, struct bytes_reader *body)
{
    struct inflow *in = &c->inflow;
    struct feed_item item;
    if (in->received < in->item.bytes || !feed_get_item(body, &item))
        return false;
    in->item = item;
    in->received = 0;
    if (item.diverged || (c->notes.cluster && c->notes.cluster != c->notes.welcome.cluster))
        in->diverged = true;
    if (item.is_copy) {
        release(c); /* its pieces would overwrite a copy that is held */
        replica_add(c->replica, job_new(JOB_BEGIN, item.bytes, NULL));
    } else {
        in->record = buf_new((uint32_t)item.bytes);
    }
    return true;
}

static bool take_data(struct client *c, struct bytes_reader *body)
{
    struct inflow *in = &c->inflow;
    size_t bytes = bytes_left(body);
    if (bytes == 0 || bytes > in->item.bytes - in->received)
        return false;
    assert(in->item.is_copy || (in->record && in->record->bytes == in->item.bytes));
    if (in->item.is_copy)
        replica_add(c->replica,
                    job_new(JOB_PIECE, in->received, buf_copy(body->at, (uint32_t)bytes)));
    else
        memcpy(in->record->data + in->received, body->at, bytes);
    in->received += bytes;
    if (in->received < in->item.bytes)
        return true;
    add_item(c, in->item.is_copy ? new_install_job(c)
                                 : job_new(JOB_RECORD, own_credential(c), in->record));
    in->record = NULL;
    return true;
}

static bool deliver(struct client *c, uint8_t type, struct bytes_reader *body)
{
    uint64_t token;
    if (type != FEED_PASSED)
        return session_receive(c, type, body);
    if (!feed_get_number(body, &token) || token > c->barriers.sent)
        return false;
    client_barriers_pass(c, token);
    return true;
}

bool inflow_receive(struct client *c, uint8_t type, struct bytes_reader *body)
{
    struct inflow *in = &c->inflow;
    assert(c->uplink.state >= UPLINK_WELCOMED);
    assert(in->received <= in->item.bytes);
    if (type == FEED_ITEM)
        return take_item(c, body);
    if (type == FEED_DATA)
        return take_data(c, body);
    if (!is_holding(in) && replica_pending_bytes(c->replica) == 0)
        return deliver(c, type, body);
    bool holds = is_holding(in) && !is_awaited(c) && type == FEED_PASSED;
    hold(in, job_new(JOB_MESSAGE, type, buf_copy(body->at, (uint32_t)bytes_left(body))));
    if (!holds)
        release(c);
    return true;
}

void inflow_reset(struct client *c)
{
    struct inflow *in = &c->inflow;
    for (struct job *job; (job = pop_held(in));)
        job_free(job);
    buf_unref(in->record);
    in->record = NULL;
    in->item.bytes = in->received = in->held_bytes = in->held_ms = 0;
}

bool inflow_is_full(const struct client *c)
{
    return replica_pending_bytes(c->replica) > PENDING_BYTES;
}

bool inflow_position(struct client *c, struct feed_position *position)
{
    if (replica_pending_bytes(c->replica))
        return false;
    replica_resume(c->replica);
    *position = (struct feed_position){0};
    struct store_volume_state state = replica_state(c->replica);
    if (c->notes.cluster && state.changed && !c->inflow.corrupt && !c->inflow.diverged)
        *position =
            (struct feed_position){c->notes.cluster, c->notes.volume, store_applied_index(c->store),
                                   state.changed, state.stamp};
    return true;
}

/* ---- Results ---- */

static void note_corruption(struct client *c)
{
    c->inflow.corrupt = true;
    c->notes.cluster = 0;
    uplink_fail(c, PROBLEM_LOCAL,
                "%s/store.db is corrupt: fetching the volume again. Check this machine's disk",
                c->options->data_dir);
}

void inflow_check_corruption(struct client *c)
{
    if (atomic_exchange(&c->corruption_seen, false) && !c->inflow.corrupt)
        note_corruption(c);
}

/* No other member is dialled while a job is pending, so the copy is of the last WELCOME. */
static void on_installed(struct client *c)
{
    bool was_unknown = c->notes.cluster == 0 || c->inflow.diverged;
    c->inflow.copies++;
    c->inflow.corrupt = c->inflow.diverged = false;
    c->corruption_seen = false;
    c->notes.cluster = c->inflow.cluster = c->notes.welcome.cluster;
    c->notes.volume = c->notes.welcome.volume;
    if (was_unknown)
        inflow_save_notes(c);
    if (c->mount) {
        mount_snapshot_installed(c->mount);
        (was_unknown ? mount_events_rewound : mount_events_missed)(c->mount);
    }
    client_barriers_repaired(c);
}

static void on_redone(struct client *c, const struct store_event *events)
{
    c->inflow.records++;
    for (const struct store_event *e = events; e && c->mount && store_events_from(c->store);
         e = e->next) {
        const struct feed_member *member = feed_find_member(&c->notes.view, e->node);
        mount_event(c->mount, event_line_of_change(e, member ? member->name
                                                      : e->node == c->notes.welcome.credential
                                                          ? c->notes.welcome.name
                                                          : "-"));
    }
}

static void on_failed(struct client *c, const struct job *job)
{
    if (job->status == -ECANCELED || c->closing)
        return;
    if (job->kind != JOB_INSTALL && (job->status == -EUCLEAN || job->status == -EBADMSG))
        note_corruption(c);
    else if (job->kind == JOB_BEGIN && job->number > 0)
        uplink_fail(c, PROBLEM_LOCAL,
                    "cannot update the replica in %s: a copy of the volume needs %ju MiB more free "
                    "space. Free up space on that disk, or choose another with -data",
                    c->options->data_dir, (uintmax_t)(job->number >> 20) + 1);
    else
        uplink_fail(c, PROBLEM_LOCAL, "cannot update the replica in %s: %s. Check that disk",
                    c->options->data_dir, strerror(-job->status));
}

static void on_message(struct client *c, const struct job *job)
{
    struct bytes_reader body = bytes_reader(job->data->data, job->data->bytes);
    if (!deliver(c, (uint8_t)job->number, &body))
        uplink_fail_by_message(c, (uint8_t)job->number);
}

/* The cluster has gone back, so the session may hold locks again that the mount has released. */
static void replace_session(struct client *c)
{
    if (c->closing || session_number(c) == 0 || c->session.displaced)
        return;
    uplink_redial(c);
    session_forget(c);
}

static void on_done(void *ctx, struct job *job)
{
    struct client *c = ctx;
    if (job->renumbers && job->installed && c->inflow.cluster == c->notes.welcome.cluster)
        replace_session(c);
    if (job->renumbers && --c->inflow.renumberings == 0)
        session_accept_changes(c);
    if (job->installed)
        on_installed(c);
    if (job->status < 0)
        on_failed(c, job);
    else if (job->kind == JOB_RECORD)
        on_redone(c, job->result.events);
    else if (job->kind == JOB_MESSAGE && !c->closing)
        on_message(c, job);
}

/* ---- Time, start and end ---- */

void inflow_tick(struct client *c)
{
    struct inflow *in = &c->inflow;
    inflow_check_corruption(c);
    in->held_ms += is_holding(in) ? CLIENT_TICK_MS : 0;
    if (in->held_ms >= stretched(HOLD_MS) && c->uplink.silent_ms < HOLD_MS - FEED_HEARTBEAT_MS / 2)
        release(c);
    in->saved_ms_ago += CLIENT_TICK_MS;
    if (in->saved_ms_ago >= SAVE_MS && c->uplink.state == UPLINK_CONFIRMED)
        inflow_save_notes(c);
}

void inflow_open(struct client *c, uint64_t cluster)
{
    list_init(&c->inflow.held);
    c->inflow.cluster = cluster ? cluster : c->notes.cluster;
    c->replica = replica_open(&(struct replica_options){.store = c->store,
                                                        .dir = c->options->data_dir,
                                                        .inbox = &c->inbox,
                                                        .mount = &c->mount,
                                                        .ctx = c,
                                                        .done = on_done});
}

void inflow_close(struct client *c)
{
    replica_close(c->replica);
    if (c->notes.welcome.cluster == 0 || c->discards_store || store_sync(c->store) < 0)
        return;
    note_age(c);
    struct buf *encoded = cache_dir_encode(&c->notes);
    (void)cache_dir_save(c->options->data_dir, encoded); /* or the next start finds older notes */
    buf_unref(encoded);
}
