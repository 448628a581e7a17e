/* SPDX-License-Identifier: MIT */
/*
 * node.c - one running node: puts mount, consensus and store together.
 *
 *     mount --backend.c--> barriers.c, changes.c, … --> driver --> log, net
 *     store <--queries-- mount
 *     store <--applier.c-- committed entries <-- driver
 *
 * The loop moves all of it (loop.c). Start-up is a ladder (directory, listening, log and
 * store, threads, joining, mount) and the way down is its mirror image, so that each part finds
 * what it stands on. A node whose log or store is damaged goes down all the way, starts over, and
 * comes up again.
 */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/build.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/memory.h"
#include "base/report.h"
#include "daemon/directory_lock.h"
#include "daemon/mount_slot.h"
#include "daemon/signals.h"
#include "daemon/stop_deadline.h"
#include "node/identity/keyed.h"
#include "node/identity/listened.h"
#include "node/identity/renamed.h"
#include "node/node_state.h"
#include "node/repair/damage.h"
#include "node/restart/node_handover.h"
#include "store/apply/work.h"
#include "store/snapshot/evict.h"

/* ---- What the driver says ---- */

static void on_apply(void *ctx, const struct raft_entry *entries, uint32_t count)
{
    struct node *n = ctx;
    applier_add(n->applier, entries, count);
}

static void on_appended(void *ctx, uint64_t restart_index, const struct raft_entry *entries,
                        uint32_t count)
{
    struct node *n = ctx;
    struct command command;
    uint32_t groups[COMMAND_MAX_GROUPS];
    uint64_t now_us = clock_mono_us();
    lock_entries_note_unseen(&n->lock_checks.entries, restart_index);
    for (const struct raft_entry *e = entries; e < entries + count; e++) {
        bool is_command = e->kind == RAFT_ENTRY_COMMAND && e->payload &&
                          command_decode(&command, groups, e->payload->data, e->payload->bytes);
        lock_entries_note(&n->lock_checks.entries, e->index, is_command ? &command : NULL);
        if (is_command && work_is_small_change(e->payload))
            small_changes_note(&n->small_changes, command.session, now_us);
    }
}

static bool on_stamp(void *ctx, struct buf *payload)
{
    (void)ctx;
    return command_stamp(payload, clock_real_ns());
}

static void on_read_done(void *ctx, uint64_t token, uint64_t index, bool ok)
{
    struct node *n = ctx;
    barriers_read_done(n->barriers, token, index, ok);
    freshness_read_done(&n->freshness, token, index, ok);
    node_rerun(n);
}

static bool on_frees_space(void *ctx, const struct buf *payload)
{
    (void)ctx;
    return command_frees_space(payload);
}

static void on_forward_done(void *ctx, uint64_t seq, uint32_t count,
                            enum raft_net_forward_status status)
{
    struct node *n = ctx;
    if (n->clients && clients_forwarded(n->clients, seq, status))
        return;
    changes_forwarded(n->changes, seq, count, status, clock_mono_us());
    node_rerun(n);
}

static void on_change_done(void *ctx, uint64_t seq, enum raft_refusal refusal)
{
    struct node *n = ctx;
    members_change_done(n->members, seq, refusal, clock_mono_us());
    node_rerun(n);
}

static bool note_fault(struct node *n, enum node_fault fault)
{
    int none = FAULT_NONE;
    return atomic_compare_exchange_strong(&n->fault, &none, (int)fault);
}

bool node_ends(struct node *n, enum node_fault fault)
{
    if (!note_fault(n, fault))
        return false;
    signals_request_stop(NULL);
    return true;
}

/* Log or store cannot be read any more: the node starts over (damage.h). */
static void end_corrupt(void *ctx)
{
    if (node_ends(ctx, FAULT_CORRUPT))
        report_error(
            "corrupt data on this node's disk: restarting to resynchronize from the other members");
}

static void on_report(void *ctx, struct raft_net_report *report)
{
    struct node *n = ctx;
    struct disk_space disk = disk_space(n->dir.path);
    report->disk_total_bytes = disk.total_bytes;
    report->disk_free_bytes = disk.free_bytes;
    node_fill_report(n, report);
}

void node_fail(struct node *n, const char *format, ...)
{
    if (!note_fault(n, FAULT_FAILED))
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(n->why, NODE_WHY_BYTES, format, args);
    va_end(args);
    signals_request_stop(NULL);
}

static int64_t on_room_bytes(void *ctx)
{
    struct node *n = ctx;
    return store_free_bytes(n->store);
}

/* What has been sent may be lost. */
static void resend(struct node *n)
{
    changes_resend(n->changes);
    barriers_resend(n->barriers);
    if (n->clients)
        clients_resend(n->clients);
}

/* Those who poll, or look again and again, and the requests that wait for a leader. */
static void tell_of_change(struct node *n)
{
    struct mount *mount = n->mount;
    if (mount)
        mount_state_changed(mount);
    status_files_changed(n);
    if (n->clients)
        clients_cluster_changed(n->clients);
    node_rerun(n);
}

static void on_peer_changed(void *ctx, raft_id peer)
{
    struct node *n = ctx;
    if (peer == raft_driver_leader(n->driver))
        resend(n);
    fetching_peer_changed(n->fetching, peer);
    clock_watch_peer_changed(&n->clock_watch, peer);
    tell_of_change(n);
}

static void on_peer_report(void *ctx, raft_id from, const struct raft_net_report *report)
{
    struct node *n = ctx;
    node_on_peer_report(n, from, report);
    if (n->clients)
        clients_cluster_changed(n->clients); /* the peer's -client-addr comes with it */
}

static void on_note(void *ctx, raft_id from, const uint8_t *data, size_t bytes)
{
    struct node *n = ctx;
    uint64_t token;
    survey_take_note(n, from, data, bytes);
    clock_watch_take_note(n, from, data, bytes);
    lock_checks_take_note(&n->lock_checks, n->driver, from, data, bytes);
    node_rerun(n);
    if (leases_take_note(&n->leases, n->driver, from, data, bytes, &token) && n->clients)
        clients_renewed(n->clients, token);
}

static void tell_leader(struct node *n, const struct raft_driver_status *status)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct raft_member *member = &status->members[i].member;
        if (member->id != status->leader)
            continue;
        report_info("%s is the leader in term %ju", member->name, (uintmax_t)status->term);
        event_lines_leader(n, member->name);
    }
}

static void on_changed(void *ctx)
{
    struct node *n = ctx;
    struct raft_driver_status *status = raft_driver_status(n->driver);
    if (status->leader != n->seen_leader || status->term != n->seen_term) {
        n->seen_leader = status->leader;
        n->seen_term = status->term;
        if (status->leader)
            tell_leader(n, status);
        resend(n);
        contact_leader(&n->contact, status->leader != 0, clock_mono_us());
    }
    joining_note_members(&n->joining, status);
    memory_free(status);
    tell_of_change(n);
}

/* ---- What the applier says, also once the driver is closed ---- */

static void on_result(void *ctx, const struct store_result *result)
{
    struct node *n = ctx;
    if (result->incarnation && result->status == 0)
        node_note_boot_id(n, result->incarnation, result->boot);
    if (recorder_lacks_name(n->recorder, result->author))
        recorder_set_name(n->recorder, result->author,
                          event_lines_author(n, result->author, result->client));
    if (result->grant.kind != STORE_GRANT_NONE)
        fleet_watch_log_grant(&result->grant, event_lines_author(n, result->author, ""));
    bool opened = changes_applied(n->changes, result);
    if (n->mount)
        mount_locks_changed(n->mount, result);
    if (n->clients)
        clients_note_result(n->clients, result);
    event_lines_command(n, result->events);
    buf_unref(result->output);
    if (opened)
        barriers_session_open(n->barriers);
}

static void on_unknown(void *ctx, uint64_t index)
{
    node_fail(ctx,
              "the log has a command, at entry %ju or soon after, that raftfs %s does not know: "
              "run the release that the other members run. No data is lost",
              (uintmax_t)index, build_text);
}

static void on_damage(void *ctx)
{
    struct node *n = ctx;
    n->integrity.apply_failed = true;
    if (!n->closing && !store_has_evicted(n->store))
        node_note_bad_page(n);
    if (n->closing || !(node_repair_store(n) || node_strand_if_alone(n)))
        end_corrupt(n);
}

static void on_applied(void *ctx, uint64_t index, uint64_t log_bytes)
{
    struct node *n = ctx;
    n->event_index = index;
    barriers_applied(n->barriers, index);
    snapshots_applied(n->snapshots, index, log_bytes);
    rescue_applied(&n->rescue);
    compaction_applied(n->compaction, index, log_bytes);
    node_rerun(n);
}

/* ---- Up and down ---- */

/*
 * If its name is slow to resolve, the node listens where it did before. After a restart in place it
 * does so whatever has failed: the name passed the preflight, and giving up would end the mount.
 */
static int listen_on(struct node *n, struct raft_net_identity identity,
                     const struct raft_driver_callbacks *callbacks)
{
    struct raft_net_identity before = identity;
    const char *bound = n->predecessor ? handover_text(n->predecessor, HANDOVER_TEXT_BOUND) : NULL;
    if (bound)
        snprintf(before.listen, sizeof(before.listen), "%s", bound);
    if (bound || listened_load(n->dir.path, identity.listen, before.listen))
        identity.lookup_ms = RAFT_NET_LOOKUP_MS;
    int status = raft_driver_init(&n->driver, &n->loop, &identity, callbacks, n->why);
    bool slow = status == UV_ETIMEDOUT;
    if (status == 0 || !(slow || bound) || strcmp(before.listen, identity.listen) == 0)
        return status;
    if (slow)
        report_warn("%s is slow to resolve: check DNS; listening on %s as before", identity.listen,
                    before.listen);
    else
        report_warn("%s; listening on %s as before", n->why, before.listen);
    n->why[0] = '\0';
    status = raft_driver_init(&n->driver, &n->loop, &before, callbacks, n->why);
    if (status == 0 || !slow)
        return status;
    report_warn("%s; waiting for DNS", n->why); /* this host has another address now */
    n->why[0] = '\0';
    identity.lookup_ms = 0;
    return raft_driver_init(&n->driver, &n->loop, &identity, callbacks, n->why);
}

static int init_driver(struct node *n)
{
    struct raft_driver_callbacks callbacks = {.ctx = n,
                                              .apply = on_apply,
                                              .appended = on_appended,
                                              .stamp = on_stamp,
                                              .read_done = on_read_done,
                                              .room_bytes = on_room_bytes,
                                              .is_crowded = node_is_crowded,
                                              .frees_space = on_frees_space,
                                              .forward_done = on_forward_done,
                                              .change_done = on_change_done,
                                              .duplicate = node_on_duplicate,
                                              .removed = node_on_removed,
                                              .damaged = end_corrupt,
                                              .amnesia = node_on_amnesia,
                                              .known_boot_id = node_known_boot_id,
                                              .is_known_boot_id = node_is_known_boot_id,
                                              .need_snapshot = node_on_need_snapshot,
                                              .snapshot_ask = node_on_snapshot_ask,
                                              .snapshot_piece = node_on_snapshot_piece,
                                              .report = on_report,
                                              .peer_report = on_peer_report,
                                              .note = on_note,
                                              .peer_changed = on_peer_changed,
                                              .changed = on_changed,
                                              .invite = node_on_invite,
                                              .newcomer = bootstrap_answer,
                                              .claim = node_on_claim};
    node_init_loop(n);
    struct raft_net_identity identity = n->dir.identity;
    memcpy(identity.address, n->options->advertise, sizeof(identity.address));
    memcpy(identity.listen, n->options->address, sizeof(identity.listen));
    clients_advertised(n->options, identity.client_address);
    identity.boot_id = n->dir.start;
    identity.build = build_text;
    identity.keyring = n->options->keyring;
    int status = listen_on(n, identity, &callbacks);
    if (status < 0)
        return status;
    raft_driver_bound_address(n->driver, n->bound_address);
    listened_save(n->dir.path, n->options->address, n->bound_address);
    return 0;
}

static void init_requests(struct node *n)
{
    contact_init(&n->contact, n->options->timeout_ms * 1000ull, clock_mono_us());
    n->changes = changes_init(&n->contact, n->dir.identity.id, n->dir.start);
    leases_init(&n->leases, n->options->lock_lease_ms * 1000ull, n->store, n->changes, &n->loop,
                n->dir.identity.id);
    overdue_init(&n->overdue, n->store, n->changes, &n->loop);
    expiring_init(&n->expiring, n->store, n->changes, &n->loop);
    n->barriers = barriers_init(&n->contact, n->options->consistency == CONSISTENCY_LOCAL);
    lock_checks_init(&n->lock_checks, n->barriers, &n->leases, n->store);
    n->recorder =
        recorder_open(&(struct recorder_options){.store = n->store,
                                                 .data_dir = n->dir.path,
                                                 .incarnation = n->dir.identity.id,
                                                 .limit_bytes = n->options->history_bytes});
    n->applier = applier_init(&(struct applier_options){.store = n->store,
                                                        .inbox = &n->inbox,
                                                        .ctx = n,
                                                        .on_result = on_result,
                                                        .on_config = node_on_config,
                                                        .on_damage = on_damage,
                                                        .on_unknown = on_unknown,
                                                        .on_applied = on_applied});
    freshness_init(&n->freshness);
    list_init(&n->surveys);
    orders_init(&n->leader_transfer.orders, &n->contact);
    n->members = members_init(&n->contact);
    node_open_integrity(n);
    node_open_catchup(n);
}

static struct mount_options mount_options_of(struct node *n)
{
    return (struct mount_options){.mountpoint = n->options->mountpoint,
                                  .fuse_options = n->options->fuse_options,
                                  .cache_names = n->options->consistency == CONSISTENCY_LOCAL,
                                  .special_hidden = n->options->special_hidden,
                                  .loop = &n->loop,
                                  .inbox = &n->inbox,
                                  .backend = &n->backend,
                                  .on_unmounted = signals_request_stop};
}

static void note_reloaded_keys(struct node *n)
{
    char access[KEYRING_TEXT_BYTES];
    keyed_record(n->dir.path, n->options->keyring);
    keyring_describe(n->options->keyring, access);
    report_info("keys reloaded; access: %s", access);
}

static void serve(struct node *n, void (*on_serving)(void *ctx), void *ctx)
{
    char access[KEYRING_TEXT_BYTES];
    enum signals_event event = SIGNALS_NONE;
    if (!n->served)
        on_serving(ctx);
    n->served = true;
    const char *mountpoint = n->options->mountpoint;
    report_info("serves %s", mountpoint ? mountpoint : "the other members, without a mount");
    keyring_describe(n->options->keyring, access);
    report_info("access: %s", access);
    while (event != SIGNALS_STOP && !n->restarts) {
        recorder_check_disk(n->recorder, snapshots_is_taking(n->snapshots));
        fleet_watch_check(&n->fleet_watch, n->store);
        event = signals_next(n->options);
        if (event == SIGNALS_KEYS_RELOADED)
            note_reloaded_keys(n);
        else if (event == SIGNALS_RESTART)
            n->restarts = node_prepare_restart(n);
        else if (event == SIGNALS_NONE)
            node_check_directory(n);
    }
    if (n->restarts)
        return;
    if (n->fault != FAULT_CORRUPT && n->fault != FAULT_ROLLED_BACK) { /* these start over */
        directory_lock_announce_exit(n->dir.path);
        stop_deadline_start();
    }
    report_info("stopping");
}

/* A first start without -join has bootstrapped a cluster, which a later -join does not undo. */
static void check_join_option(struct node *n)
{
    const struct node_options *o = n->options;
    if (!o->join || n->dir.state != DATADIR_MEMBER || strcmp(o->join, o->advertise) == 0)
        return;
    if (o->bootstrap && n->dir.identity.cluster == n->dir.identity.id)
        return; /* it has created this cluster from that list */
    struct raft_driver_status *raft = raft_driver_status(n->driver);
    n->join_ignored = raft->member_count == 1;
    memory_free(raft);
    if (n->join_ignored)
        report_warn(
            "-join is ignored: %s already holds a cluster with this node as its only member",
            n->dir.path);
}

static int start_serving(struct node *n, const struct mount_options *mount, bool asks_to_join)
{
    bool joins = n->dir.state == DATADIR_JOINING;
    node_start_loop(n);
    if (asks_to_join && joins)
        joining_await_answer(&n->joining);
    int status = joining_check_refusal(&n->joining, n->why);
    return status == 0 && mount->mountpoint ? mount_slot_open(&n->mount, mount, n->why) : status;
}

/* Everything is restored before the loop runs, and with it before anything is applied. */
static void resume_serving(struct node *n, const struct mount_options *mount)
{
    node_restore_session(n);
    if (mount->mountpoint)
        node_restore_mount(n, mount);
    handover_free(n->predecessor);
    n->predecessor = NULL;
    node_start_loop(n);
    if (mount->mountpoint)
        mount_resume(n->mount, mount);
    report_info("restarted in place");
}

/* From the loop's thread on up: everything that may run only while it does. */
static int run_threads(struct node *n, void (*on_serving)(void *ctx), void *ctx)
{
    n->backend = node_backend(n);
    const struct mount_options mount = mount_options_of(n);
    int status = 0;
    keyed_record(n->dir.path, n->options->keyring);
    node_check_directory(n);
    bool asks = joining_start(&n->joining, n);
    check_join_option(n);
    if (!n->options->mountpoint)
        status_files_start(n);
    if (n->clients)
        clients_start(n->clients);
    if (n->predecessor)
        resume_serving(n, &mount);
    else
        status = start_serving(n, &mount, asks);
    if (status == 0) {
        serve(n, on_serving, ctx);
        snapshots_stop(n->snapshots); /* no request may wait for one any more */
        if (n->mount && !n->restarts)
            mount_close(n->mount);
    }
    if (n->clients)
        clients_stop(n->clients);
    node_stop_loop(n);
    bool ended = n->fault == FAULT_FAILED || n->dir.state == DATADIR_REMOVED;
    if (status == 0 && ended)
        status = n->dir.state == DATADIR_REMOVED ? -EIDRM : -ENOTCONN;
    return status == 0 ? joining_check_refusal(&n->joining, n->why) : status;
}

static void close_requests(struct node *n)
{
    applier_close(n->applier);
    inbox_deliver(&n->inbox);
    applier_free(n->applier);
    scrubber_close(n->integrity.scrubber);
    node_close_catchup(n);
    inbox_deliver(&n->inbox); /* the intake thread asks the mount what is open, too */
    if (n->restarts)
        node_save(n);
    else if (n->mount)
        mount_free(n->mount); /* now that no other thread calls it */
    n->mount = NULL;
    members_close(n->members);
    lock_checks_close(&n->lock_checks);
    if (n->clients)
        clients_close(n->clients);
    barriers_close(n->barriers);
    leases_close(&n->leases);
    overdue_close(&n->overdue);
    expiring_close(&n->expiring);
    progress_watch_close(n);
    changes_close(n->changes);
}

/* During a restart in place the node is silent, and its lock lease is running out. */
static uint64_t history_patience_us(const struct node *n)
{
    uint64_t restart_us = n->options->lock_lease_ms * 1000ull / 4;
    return n->restarts && restart_us < RECORDER_STOP_US ? restart_us : RECORDER_STOP_US;
}

static int run(struct node *n, void (*on_serving)(void *ctx), void *ctx)
{
    int status = init_driver(n);
    if (status == 0)
        status = node_find_duplicate(n);
    if (status == 0 && n->options->client_address[0])
        status = clients_open(n);
    if (status == 0)
        status = node_open_directory(n);
    if (status == 0)
        status = verdict_load(n);
    if (status == 0)
        status = node_open_snapshots(n);
    if (status == 0) {
        init_requests(n);
        status = node_start_driver(n);
        if (status == 0)
            status = run_threads(n, on_serving, ctx);
        close_requests(n);
    }
    if (n->snapshots)
        snapshots_close(n->snapshots);
    if (n->clients) /* it has not got as far as its requests */
        clients_close(n->clients);
    node_close_loop(n);
    if (!n->options->mountpoint)
        status_files_stop(n);
    recorder_close(n->recorder, history_patience_us(n));
    if (n->store)
        store_close(n->store);
    return status;
}

/* One life of the node on its directory, whose state it hands back, and the fault that ended it. */
static int live(struct datadir *dir, const struct node_options *options,
                struct node_handovers *handovers, bool *served, enum node_fault *fault,
                void (*on_serving)(void *ctx), void *ctx, char why[NODE_WHY_BYTES])
{
    struct node *n = memory_zalloc(sizeof(*n));
    n->options = options;
    n->why = why;
    n->started_us = clock_mono_us();
    n->dir = *dir;
    n->served = *served;
    n->predecessor = handovers->predecessor.records.bytes ? &handovers->predecessor : NULL;
    n->successor = &handovers->successor;
    n->persisting.copy = *dir;
    joining_init(&n->joining);
    boot_ids_init(&n->boot_ids);
    fleet_watch_init(&n->fleet_watch);
    size_t own_bytes = n->successor->records.bytes;
    int status = run(n, on_serving, ctx);
    if (n->restarts && status == 0 && n->fault == FAULT_NONE)
        status = NODE_RESTARTS;
    else
        node_abandon_handovers(n, own_bytes);
    *dir = n->dir;
    *served = n->served;
    *fault = dir->state == DATADIR_REMOVED ? FAULT_NONE : (enum node_fault)n->fault;
    fleet_watch_close(&n->fleet_watch);
    boot_ids_close(&n->boot_ids);
    joining_close(&n->joining);
    handover_free(&n->log_summary);
    memory_free(n);
    return status;
}

static int open_directory(struct datadir *dir, const struct node_options *o,
                          const struct handover *predecessor, char why[NODE_WHY_BYTES])
{
    struct handover_node record;
    if (handover_get(predecessor, HANDOVER_NODE, record))
        return datadir_continue(dir, o->data_dir, o->name, (int)record.lock_fd, record.boot, why);
    if (o->named_by_host && renamed_check(o->data_dir, o->name, why) < 0)
        return -EEXIST;
    return datadir_open(dir, o->data_dir, o->name, o->advertise, o->join != NULL, why);
}

int node_run(const struct node_options *options, struct node_handovers *handovers,
             void (*on_serving)(void *ctx), void *ctx, char why[NODE_WHY_BYTES])
{
    signals_block();
    stop_deadline_init(options->timeout_ms);
    struct datadir dir;
    bool served = false, over;
    enum node_fault fault;
    why[0] = '\0';
    int status = open_directory(&dir, options, &handovers->predecessor, why);
    if (status < 0)
        return status;
    do {
        status = live(&dir, options, handovers, &served, &fault, on_serving, ctx, why);
        over = fault == FAULT_CORRUPT || fault == FAULT_ROLLED_BACK;
        if (over && status < 0)
            report_error("%s", why);
        if (over)
            status = damage_start_over(&dir, options, fault == FAULT_ROLLED_BACK, why);
    } while (over && status == 0);
    if (status == NODE_RESTARTS)
        return status; /* with the directory locked */
    datadir_close(&dir);
    return status == -EINTR ? 0 : status;
}
