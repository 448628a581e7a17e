/* SPDX-License-Identifier: MIT */
/*
 * vitals.c - collects the facts for the `health:` line, and logs the loss and return of the quorum.
 * An election does not count as a loss: that takes a few seconds without a leader.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/degraded.h"
#include "base/disk_watch.h"
#include "base/memory.h"
#include "base/misconfig.h"
#include "base/report.h"
#include "node/node_state.h"
#include "store/snapshot/evict.h"
#include "store/sqlite/vfs.h"

enum {
    UNREADABLE_US = 60 * 1000 * 1000,
    LOST_AFTER_US = 3 * 1000 * 1000,
    FORMER_MEMBER_US = 10 * 1000 * 1000,
    /* it redials twice a second */
};

struct raft_driver_status *node_raft_status(struct node *n)
{
    struct raft_driver_status *out = raft_driver_status(n->driver);
    if (!n->claimed)
        return out;
    /* It leads only a cluster that was bootstrapped by mistake. */
    out->role = RAFT_FOLLOWER;
    out->voter = false;
    out->quorum = false;
    out->leader = 0;
    return out;
}

static uint64_t no_leader_ms(struct node *n, uint64_t now_us)
{
    uint64_t since_us = n->contact.no_leader_since_us;
    return since_us && since_us < now_us ? (now_us - since_us) / 1000 : 0;
}

/* ---- The line ---- */

static bool store_is_unreadable(uint64_t now_us)
{
    uint64_t failed_us = vfs_read_failed_us();
    return failed_us && now_us < failed_us + UNREADABLE_US;
}

static const char *former_member_at(const struct node *n, uint64_t now_us)
{
    bool recent = n->former_member_us && now_us < n->former_member_us + FORMER_MEMBER_US;
    return recent ? n->former_member_at : NULL;
}

void node_health(struct node *n, const struct raft_driver_status *raft, char out[HEALTH_BYTES])
{
    char why[JOINING_WHY_BYTES] = "", degraded[DEGRADED_BYTES];
    char conf_file[MISCONFIG_BYTES], key_file[MISCONFIG_BYTES];
    uint64_t now_us = clock_mono_us();
    struct mount *mount = n->mount;
    struct mount_stuck stuck = mount ? mount_stuck(mount, now_us) : (struct mount_stuck){0};
    char client[STORE_CREDENTIAL_NAME_BYTES + 1];
    char disk[HEALTH_BYTES];
    struct text disk_text = {.out = disk, .bytes = sizeof(disk)};
    uint32_t uid;
    struct replicas replicas = node_replicas(n, raft);
    struct member_details details[RAFT_MAX_MEMBERS];
    raft_driver_member_details(n->driver, raft, details);
    struct clock_skew clocks;
    clock_watch_skew(n, raft, &clocks);
    /* A follower knows of the others' disks only from the leader's report. */
    struct raft_driver_status *known = memory_alloc(sizeof(*known));
    *known = *raft;
    for (uint32_t i = 0; i < known->member_count; i++)
        known->members[i].disk = details[i].disk;
    if (n->dir.state == DATADIR_JOINING && raft->leader) /* the reply to its join is outdated */
        snprintf(why, sizeof(why), "it is catching up with the leader");
    else if (n->dir.state == DATADIR_JOINING)
        joining_why(&n->joining, why);
    health_describe(
        &(struct health_facts){
            .self = &n->dir.identity,
            .raft = known,
            .details = details,
            .clocks = &clocks,
            .data_dir = n->dir.path,
            .claimed_at = n->claimed_at,
            .cannot_join = why,
            .open_key_file = keyring_left_open(n->options->keyring),
            .ignored_join = n->join_ignored && raft->member_count == 1 ? n->options->join : NULL,
            .former_member_at = former_member_at(n, now_us),
            .key_dropped = n->key_dropped,
            .directory_lost = n->directory_lost,
            .repairing = n->repairing,
            .cannot_apply = n->integrity.apply_failed && n->integrity.bad_page,
            .has_repair_source = node_has_repair_source(n, raft),
            .bad_page = n->integrity.bad_page,
            .has_evicted = n->evicted || store_has_evicted(n->store),
            .needs_snapshot = fetching_is_needed(n->fetching, now_us),
            .snapshot_failed = snapshots_have_failed(n->snapshots),
            .history = recorder_usage(n->recorder),
            .bad_snapshot = snapshots_fault(n->snapshots),
            .disk_trouble = disk_watch_describe(&disk_text, now_us) ? disk : NULL,
            .identity_unwritable = n->persisting.warned,
            .unreadable = store_is_unreadable(now_us) || raft->log_unreadable,
            .other_tree = divergence_find_member(&replicas),
            .outvoted = n->integrity.majority.count > 0,
            .scrub = scrubber_state(n->integrity.scrubber),
            .no_leader_ms = no_leader_ms(n, now_us),
            .degraded = degraded_describe(degraded) ? degraded : NULL,
            .conf_file = misconfig_get(MISCONFIG_CONF_FILE, conf_file) ? conf_file : NULL,
            .key_file = misconfig_get(MISCONFIG_KEY_FILE, key_file) ? key_file : NULL,
            .overloading_client =
                n->clients && clients_overloader(n->clients, client) ? client : NULL,
            .overloading_user = mount && mount_overloading_user(mount, now_us, &uid) ? &uid : NULL,
            .stalls = progress_watch_facts(n, raft, details),
            .stuck = stuck},
        out);
    memory_free(known);
    health_watch_note(n, out);
}

/* ---- The quorum ---- */

/* False: this node has no cluster yet, and joining.c says why. */
static bool log_quorum_lost(struct node *n)
{
    char line[HEALTH_BYTES];
    struct raft_driver_status *raft = node_raft_status(n);
    bool member = raft->member_count > 0;
    if (member) {
        node_health(n, raft, line);
        report_warn("%s", line);
    }
    memory_free(raft);
    return member;
}

uint64_t node_watch_quorum(struct node *n, uint64_t now_us)
{
    uint64_t since_us = n->contact.no_leader_since_us;
    if (since_us == 0 && n->lost_since_us == 0)
        return UINT64_MAX;
    if (since_us == 0) {
        report_info("quorum restored after %ju s",
                    (uintmax_t)(now_us - n->lost_since_us) / 1000000);
        n->lost_since_us = 0;
    } else if (n->lost_since_us == 0) {
        if (now_us < since_us + LOST_AFTER_US)
            return since_us + LOST_AFTER_US;
        if (!log_quorum_lost(n))
            return now_us + LOST_AFTER_US;
        n->lost_since_us = since_us;
    }
    return UINT64_MAX;
}
