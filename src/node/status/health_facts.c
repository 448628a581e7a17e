/* SPDX-License-Identifier: MIT */
#include "node/status/health_facts.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "disk/keep_free.h"
#include "host/degraded.h"
#include "host/misconfig.h"
#include "node/clients/clients.h"
#include "node/fallback.h"
#include "node/history/recorder.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"
#include "node/repair/integrity.h"
#include "node/repair/store_repair.h"
#include "node/requests/requests.h"
#include "node/snapshot/catchup.h"
#include "node/status/status_state.h"
#include "node/status/watches/clock_watch.h"
#include "store/sqlite/vfs.h"

enum {
    SLOWEST_PIECE_US = 30 * 1000 * 1000, /* of a snapshot that still counts as arriving */
    FORMER_MEMBER_US = 10 * 1000 * 1000, /* it redials twice a second */
};

static uint64_t no_leader_ms(struct node *n, uint64_t now_us)
{
    uint64_t since_us = n->requests->contact.no_leader_since_us;
    return since_us && since_us < now_us ? (now_us - since_us) / 1000 : 0;
}

static const char *former_member_at(const struct node *n, uint64_t now_us)
{
    const struct belonging *b = &n->identity->belonging;
    bool recent = b->former_member_us && now_us < b->former_member_us + FORMER_MEMBER_US;
    return recent ? b->former_member_at : NULL;
}

void health_facts_describe(struct node *n, const struct raft_driver_status *raft,
                           struct health *out)
{
    char why[JOINING_WHY_BYTES] = "", degraded[DEGRADED_BYTES];
    char other_cluster_at[RAFT_ADDRESS_BYTES], refusal[RAFT_DRIVER_WHY_BYTES];
    joining_other_cluster(&n->identity->joining, other_cluster_at);
    char conf_file[MISCONFIG_BYTES], key_file[MISCONFIG_BYTES];
    uint64_t now_us = clock_mono_us();
    struct mount *mount = n->mount;
    struct mount_stuck stuck = mount ? mount_stuck(mount, now_us) : (struct mount_stuck){0};
    char client[STORE_CREDENTIAL_NAME_BYTES + 1];
    char disk[HEALTH_BYTES];
    struct text disk_text = {.out = disk, .bytes = sizeof(disk)};
    char losses[HEALTH_BYTES], fenced[HEALTH_BYTES];
    struct text losses_text = {.out = losses, .bytes = sizeof(losses)};
    struct text fenced_text = {.out = fenced, .bytes = sizeof(fenced)};
    enum health_condition disk_trouble = health_watched_calls(&disk_text, now_us);
    uint32_t uid;
    struct evidence evidence = node_evidence(n);
    struct replicas replicas = node_replicas(n, raft);
    struct member_details details[RAFT_MAX_MEMBERS];
    raft_driver_member_details(n->driver, raft, details);
    const struct details *leader = raft->leader && raft->leader != n->dir.identity.id
                                       ? raft_net_details(raft_driver_net(n->driver), raft->leader)
                                       : NULL;
    const struct key_ids *own_keys =
        &raft_net_details(raft_driver_net(n->driver), n->dir.identity.id)->keys;
    const bool keys_differ =
        key_watch_update(&n->status->keys, own_keys, details, raft->member_count, now_us);
    struct clock_skew clocks;
    clock_watch_skew(n, raft, &clocks);
    /* A follower knows of the others' disks only from the leader's report. */
    struct raft_driver_status *known = memory_alloc(sizeof(*known));
    *known = *raft;
    for (uint32_t i = 0; i < known->member_count; i++)
        known->members[i].disk = details[i].disk;
    const char *outdated = raft_net_outdated_member(raft_driver_net(n->driver));
    if (n->dir.state == DATADIR_JOINING && raft->leader) /* the reply to its join is outdated */
        snprintf(why, sizeof(why), "it is catching up with the leader");
    else if (n->dir.state == DATADIR_JOINING && outdated)
        snprintf(why, sizeof(why), "%s", outdated);
    else if (n->dir.state == DATADIR_JOINING)
        joining_why(&n->identity->joining, why);
    struct health_facts facts = {
        .self = &n->dir.identity,
        .raft = known,
        .details = details,
        .clocks = &clocks,
        .data_dir = n->dir.path,
        .claimed_at = n->identity->belonging.claimed_at,
        .cannot_join = why,
        .confined_to =
            raft_net_is_confined(raft_driver_net(n->driver)) ? n->options->address : NULL,
        .former_member_at = former_member_at(n, now_us),
        .other_cluster_at = *other_cluster_at && raft->member_count == 1 ? other_cluster_at : NULL,
        .own_keys = keys_differ ? own_keys : NULL,
        .max_level = n->options->max_level,
        .directory_lost = n->identity->directory.loss == LOST_DIRECTORY,
        .log_lost = n->identity->directory.loss == LOST_LOG,
        .repairing = store_repair_is_running(n),
        .cannot_apply = !replica_applies(evidence.state) && replica_has_bad_page(evidence.state),
        .has_repair_source = store_repair_has_source(n, raft),
        .bad_page = replica_has_bad_page(evidence.state),
        .has_evicted = store_repair_has_evicted(n),
        .falls_back = node_fallback(n) == BACKEND_FALLBACK_ACTIVE,
        .fallback_suspended = node_fallback_is_suspended(n),
        .needs_snapshot = fetching_is_needed(n->catchup->fetching, now_us),
        .snapshot_advances = fetching_has_advanced(
            n->catchup->fetching, now_us - min_of(now_us, SLOWEST_PIECE_US), true, now_us),
        .catching_up = !n->status->progress.caught_up,
        .snapshot_failed = snapshots_have_failed(n->catchup->snapshots),
        .snapshot_missing_bytes = n->catchup->room.missing_bytes,
        .leader_lacks_room = leader && (leader->troubles & TROUBLE_NO_ROOM),
        .history = recorder_usage(n->recorder),
        .bad_snapshot = snapshots_fault(n->catchup->snapshots),
        .disk_low = mount && keep_free_is_low(0),
        .log_error = raft_driver_log_error(n->driver),
        .identity_error = n->identity->persisting.boot_error,
        .unreadable = vfs_read_failed_recently() || raft->log_unreadable,
        .other_tree = divergence_find_member(&replicas),
        .outvoted = evidence.outvoted,
        .scrub = scrubber_state(n->integrity->scrubber),
        .no_leader_ms = no_leader_ms(n, now_us),
        .overloading_client = n->clients && clients_overloader(n->clients, client) ? client : NULL,
        .overloading_user = mount && mount_overloading_user(mount, now_us, &uid) ? &uid : NULL,
        .stalls = progress_watch_facts(n, raft, details),
        .blocked = recall_watch_blocked(&n->status->recalls, now_us),
        .stuck = stuck};
    if (joining_check_refusal(&n->identity->joining, refusal) < 0)
        facts.found[HEALTH_REFUSED_BY_CLUSTER] = refusal;
    if (raft_net_name_is_loopback(raft_driver_net(n->driver)))
        facts.found[HEALTH_LOOPBACK_ADDRESS] = n->options->address;
    if (n->identity->belonging.join_ignored && raft->member_count == 1)
        facts.found[HEALTH_JOIN_IGNORED] = n->options->join;
    facts.found[HEALTH_KEY_NOT_REQUIRED] = keyring_left_open(n->options->keyring);
    if (disk_trouble != HEALTH_OK)
        facts.found[disk_trouble] = disk;
    if (mount_describe_losses(mount, &losses_text))
        facts.found[HEALTH_BUFFERED_LOSS] = losses;
    if (mount_describe_fenced(mount, &fenced_text))
        facts.found[HEALTH_FENCED] = fenced;
    if (degraded_describe(degraded))
        facts.found[HEALTH_DEGRADED] = degraded;
    if (misconfig_get(MISCONFIG_CONF_FILE, conf_file))
        facts.found[HEALTH_CONF_FILE] = conf_file;
    if (misconfig_get(MISCONFIG_KEY_FILE, key_file))
        facts.found[HEALTH_KEY_FILE] = key_file;
    health_describe(&facts, out);
    memory_free(known);
}
