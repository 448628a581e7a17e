/* SPDX-License-Identifier: MIT */
#include "node/status/health.h"

#include <string.h>

#include "base/level.h"
#include "base/text.h"

/* ---- Words ---- */

/* A time as people say it: only its largest unit matters. */
static void add_time(struct text *t, uint64_t ms)
{
    uint64_t s = ms / 1000;
    if (s < 120)
        text_add(t, "%ju s", (uintmax_t)s);
    else if (s < 120 * 60)
        text_add(t, "%ju min", (uintmax_t)s / 60);
    else if (s < 48 * 3600)
        text_add(t, "%ju h", (uintmax_t)s / 3600);
    else
        text_add(t, "%ju days", (uintmax_t)s / 86400);
}

typedef bool is_so_fn(const struct raft_driver_member_status *member);

/* While a member is replaced, only the one that still counts. */
static bool is_down(const struct raft_driver_member_status *m)
{
    return !m->up && m->member.replaces == 0;
}

static bool has_lost_data(const struct raft_driver_member_status *m)
{
    return is_down(m) && m->lost_data;
}

static bool is_full(const struct raft_driver_member_status *m)
{
    return m->up && m->disk.full;
}

static bool is_stalled(const struct raft_driver_member_status *m)
{
    return m->up && m->disk.stalled;
}

static bool needs_snapshot(const struct raft_driver_member_status *m)
{
    return m->up && m->needs_snapshot;
}

static bool is_corrupt(const struct raft_driver_member_status *m)
{
    return m->up && scrub_found_corruption(m->report.scrub_result);
}

/* A member that is connected but has no handshake yet is about to send one. */
static bool is_outdated(const struct raft_driver_member_status *m)
{
    return m->up && m->level >= 0 && m->level < LEVEL_HIGHEST;
}

/*
 * Appends "node2 at ADDRESS, node3 at ADDRESS" for the members that match; false: there are none. A
 * long list ends with "and N more", to leave space for the remedy.
 */
static bool add_members(struct text *t, const struct raft_driver_status *raft, is_so_fn *is_so)
{
    uint32_t named = 0, more = 0;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        const struct raft_driver_member_status *m = &raft->members[i];
        if (!is_so(m))
            continue;
        if (named && t->used > HEALTH_BYTES / 6)
            more++;
        else
            text_add(t, "%s%s at %s", named++ ? ", " : "", m->member.name, m->member.address);
    }
    if (more)
        text_add(t, " and %u more", more);
    return named > 0;
}

/* A member that counts as down for a cause that starting it would not remove. False: none does. */
static bool add_known_cause(const struct health_facts *f, struct text *t)
{
    for (uint32_t i = 0; f->details && i < f->raft->member_count; i++) {
        const struct raft_driver_member_status *m = &f->raft->members[i];
        const struct member_details *details = &f->details[i];
        if (is_down(m) && details->lookup_error)
            text_add(t,
                     "the address %s of %s cannot be resolved: %s. Correct DNS or /etc/hosts, or "
                     "that member's -advertise",
                     m->member.address, m->member.name, details->lookup_error);
        else if (is_down(m) && details->refusal)
            text_add(t, "%s at %s answers, but the handshake fails: %s", m->member.name,
                     m->member.address, details->refusal);
        else
            continue;
        return true;
    }
    return false;
}

/* ---- Faults: each adds its text and returns true if it is there ---- */

static bool bootstrapped_by_mistake(const struct health_facts *f, struct text *t)
{
    if (!*f->claimed_at)
        return false;
    text_add(t,
             "bootstrapped by mistake: the cluster of %s has this node as a member. This node "
             "refuses changes; restart it with an empty -data directory and -join %s",
             f->claimed_at, f->claimed_at);
    return true;
}

static void add_confined(const struct health_facts *f, struct text *t)
{
    if (f->confined_to)
        text_add(t, RAFT_NET_CONFINED "; ", f->confined_to, strrchr(f->confined_to, ':'));
}

static bool cannot_join(const struct health_facts *f, struct text *t)
{
    if (!*f->cannot_join)
        return false;
    text_add(t, "not a member yet: ");
    add_confined(f, t);
    text_add(t, "%s", f->cannot_join);
    return true;
}

/* Only one of two voters is sure to have every acknowledged write. */
static void add_lost_data_remedy(const struct health_facts *f, struct text *t)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < f->raft->member_count; i++)
        voters += f->raft->members[i].member.voter || f->raft->members[i].member.voter_out;
    text_add(t, " has lost data and can resynchronize only when a majority runs without it: ");
    if (f->raft->voter && voters == 2)
        text_add(t,
                 "stop this node, run raftfs --recover -data %s, restart it, then start the other "
                 "with an empty -data directory and -join %s",
                 f->data_dir, f->self->address);
    else
        text_add(t, "start the stopped members. If they make no majority, read its log before you "
                    "recover a node: it may have writes that this node lacks");
}

static bool no_quorum(const struct health_facts *f, struct text *t)
{
    if (f->raft->quorum)
        return false;
    if (f->raft->member_count == 0) {
        text_add(t, "not a member yet: waiting for the cluster's configuration");
        return true;
    }
    text_add(t, "no quorum for ");
    add_time(t, f->no_leader_ms);
    text_add(t, ": ");
    add_confined(f, t);
    text_add(t, "nothing can be written. ");
    if (add_members(t, f->raft, has_lost_data))
        add_lost_data_remedy(f, t);
    else if (add_known_cause(f, t))
        return true;
    else if (!add_members(t, f->raft, is_down))
        text_add(t, add_members(t, f->raft, is_stalled) ? " cannot write the log: check the disk"
                                                        : "An election is in progress");
    else if (!stall_add_cut_link(f->raft, t))
        text_add(t,
                 " cannot be reached: start the stopped members, check the network and firewall");
    return true;
}

static bool own_replica(const struct health_facts *f, struct text *t)
{
    bool stuck = f->cannot_apply && !f->has_repair_source;
    bool suspect = f->outvoted || stuck || f->scrub.result == SCRUB_RESULT_MISMATCH;
    bool scrubbed = f->scrub.result == SCRUB_RESULT_CORRUPT;
    if (!suspect && !scrubbed && (!f->bad_page || f->repairing))
        return false;
    text_add(t, "%s/store.db is corrupt: %s. ", f->data_dir,
             f->outvoted ? "it differs from the majority's"
             : stuck     ? "a change needs a bad page"
             : suspect   ? "its rows do not match its fingerprint"
             : scrubbed  ? "a scrub found a bad page"
                         : "a page fails its checksum");
    if (suspect)
        text_add(t, "This node serves only .raft/local until it is repaired. ");
    else if (!f->repairing)
        text_add(t, "Reading that page fails; the rest is served. ");
    if (f->has_repair_source)
        text_add(t, "Waiting for a verified snapshot from another member; check this node's disk");
    else if (f->raft->member_count > 1)
        text_add(t, "Waiting for a verified snapshot, but no sound member is reachable: start one. "
                    "If all are corrupt, remove the files that cannot be read on one that serves, "
                    "then run raftfsctl verify --deep");
    else
        text_add(t, "There is no other member to repair it from: copy the files out of "
                    ".raft/local, or --restore a backup");
    return true;
}

static bool scrub_failed(const struct health_facts *f, struct text *t)
{
    /* A full disk has a line of its own for as long as it lasts. */
    bool failed = f->scrub.result == SCRUB_RESULT_FAILED && f->scrub.error != -ENOSPC;
    if (failed)
        text_add(t,
                 "scrub failed: cannot check %s/store.db: %s. Check this node's disk, then run "
                 "raftfsctl verify --deep",
                 f->data_dir, strerror(-f->scrub.error));
    return failed;
}

static bool bad_snapshot(const struct health_facts *f, struct text *t)
{
    if (f->bad_snapshot.status)
        text_add(t,
                 "snapshot unreadable: %s/snapshots/%s: %s. Check this node's disk; if this "
                 "persists, delete the file",
                 f->data_dir, f->bad_snapshot.name, strerror(-f->bad_snapshot.status));
    return f->bad_snapshot.status != 0;
}

static bool member_corrupt(const struct health_facts *f, struct text *t)
{
    uint32_t others = 0;
    for (uint32_t i = 0; i < f->raft->member_count; i++)
        others += is_corrupt(&f->raft->members[i]) && f->raft->members[i].member.id != f->self->id;
    if (others == 0) /* this node's own report may be older than its repair */
        return false;
    add_members(t, f->raft, is_corrupt);
    text_add(t, ": a scrub found corruption there; see health: on that node");
    return true;
}

static bool trees_differ(const struct health_facts *f, struct text *t)
{
    if (!f->other_tree)
        return false;
    text_add(
        t,
        "this node and %s at %s hold different trees: one of them is wrong. A node that differs "
        "from a majority of the voters repairs itself. If this persists, run raftfsctl verify "
        "--deep, and restart the wrong node with an empty -data directory and -join",
        f->other_tree->name, f->other_tree->address);
    return true;
}

static bool has_evicted(const struct health_facts *f, struct text *t)
{
    if (f->has_evicted)
        text_add(t,
                 "far behind: this node has evicted large files to free space for a snapshot. If "
                 "this persists, free up space for %s",
                 f->data_dir);
    return f->has_evicted;
}

static bool own_disk(const struct health_facts *f, struct text *t)
{
    struct raft_disk_state disk = {0};
    for (uint32_t i = 0; i < f->raft->member_count; i++)
        if (f->raft->members[i].member.id == f->self->id)
            disk = f->raft->members[i].disk;
    if (disk.full)
        text_add(t, "disk full: free up space for %s", f->data_dir);
    else if (disk.stalled)
        text_add(t, "disk stalled: a write in %s has not completed; check the disk", f->data_dir);
    return disk.full || disk.stalled;
}

static bool own_store(const struct health_facts *f, struct text *t)
{
    if (f->repairing)
        text_add(t,
                 "%s/store.db is corrupt: resynchronizing from the other members. Check this "
                 "node's disk",
                 f->data_dir);
    else if (f->unreadable)
        text_add(t, "%s cannot be read: check this node's disk", f->data_dir);
    return f->repairing || f->unreadable;
}

static bool own_identity(const struct health_facts *f, struct text *t)
{
    if (f->identity_unwritable)
        text_add(t,
                 "%s/identity cannot be written, so this node accepts no changes: check its disk",
                 f->data_dir);
    return f->identity_unwritable;
}

static bool applying_stalled(const struct health_facts *f, struct text *t)
{
    return stall_add_applying(&f->stalls, t);
}

/* After all rows that name a cause of it. */
static bool work_stalled(const struct health_facts *f, struct text *t)
{
    return stall_add_other(&f->stalls, t);
}

static bool requests_stuck(const struct health_facts *f, struct text *t)
{
    if (f->stuck.requests == 0)
        return false;
    text_add(t, "requests stuck: %u unanswered, the oldest (%s) for ", f->stuck.requests,
             f->stuck.operation);
    add_time(t, f->stuck.request_ms);
    text_add(t, ". Check the disk of %s; if it responds, restart this node", f->data_dir);
    return true;
}

static bool notifier_stuck(const struct health_facts *f, struct text *t)
{
    if (f->stuck.notifier_ms == 0)
        return false;
    text_add(t, "cache invalidation stuck: blocked in the kernel for ");
    add_time(t, f->stuck.notifier_ms);
    text_add(t, ", so cached data may be stale. Look for processes in state D on this mount; if "
                "it lasts, restart this node");
    return true;
}

static bool member_down(const struct health_facts *f, struct text *t)
{
    const struct raft_driver_member_status *longest = NULL;
    uint32_t down = 0;
    for (uint32_t i = 0; i < f->raft->member_count; i++) {
        const struct raft_driver_member_status *m = &f->raft->members[i];
        down += is_down(m);
        if (is_down(m) && (!longest || m->down_ms > longest->down_ms))
            longest = m;
    }
    if (!longest)
        return false;
    add_members(t, f->raft, is_down);
    text_add(t, " cannot be reached for ");
    add_time(t, longest->down_ms);
    text_add(t, ": ");
    bool has_cause = add_known_cause(f, t);
    /* A lost standby's name may not resolve, or its replacement may answer at its address. */
    if (f->raft->voter_limit && longest->member.promote)
        text_add(t, "%sif the standby %s is permanently lost, run: raftfsctl members remove %s",
                 has_cause ? "; " : "", longest->member.name, longest->member.name);
    else if (!has_cause)
        text_add(t, "start %s: raftfsctl members remove %s",
                 down == 1 ? "it or check the network to it. If it is permanently lost, run"
                           : "them or check the network to them. Remove each that is permanently "
                             "lost, as in",
                 longest->member.name);
    return true;
}

static bool far_behind(const struct health_facts *f, struct text *t)
{
    if (f->needs_snapshot)
        text_add(t,
                 "far behind: this node is waiting for a snapshot. If this persists, free up space "
                 "for %s and on the leader, or delete files through the leader",
                 f->data_dir);
    return f->needs_snapshot;
}

static bool falls_back(const struct health_facts *f, struct text *t)
{
    if (f->falls_back)
        text_add(t, "catching up after an outage: reads come from this node's replica, which may "
                    "be stale");
    else if (f->fallback_suspended)
        text_add(t, "catching up after an outage, but without progress: reads fail. Check this "
                    "node's network and disk");
    return f->falls_back || f->fallback_suspended;
}

static bool member_far_behind(const struct health_facts *f, struct text *t)
{
    if (!f->snapshot_failed || !add_members(t, f->raft, needs_snapshot))
        return false;
    text_add(
        t,
        ": far behind, and no snapshot can be taken for it: free up space for %s, or delete files",
        f->data_dir);
    return true;
}

static bool member_disk_full(const struct health_facts *f, struct text *t)
{
    if (!add_members(t, f->raft, is_full))
        return false;
    text_add(t, ": disk full, free up space there");
    return true;
}

static bool member_disk_stalled(const struct health_facts *f, struct text *t)
{
    if (!add_members(t, f->raft, is_stalled))
        return false;
    text_add(t, ": disk stalled, check it there");
    return true;
}

bool health_add_wrong_clock(struct text *t, const struct raft_driver_status *raft,
                            const struct clock_skew *clocks)
{
    uint32_t worst = 0, off = 0;
    for (uint32_t i = 0; i < raft->member_count; i++) {
        off += member_clock_is_off(clocks->members[i]);
        if (member_clock_error_ms(clocks->members[i]) >
            member_clock_error_ms(clocks->members[worst]))
            worst = i;
    }
    if (off == 0)
        return false;
    struct member_clock clock = clocks->members[worst];
    text_add(t, "%s: %s at %s is ", clocks->has_majority ? "wrong clock" : "clocks differ",
             raft->members[worst].member.name, raft->members[worst].member.address);
    add_time(t, member_clock_error_ms(clock) + 500); /* rounded to a second */
    text_add(t, " %s %s", clock.offset_ms < 0 ? "behind" : "ahead of",
             clocks->has_majority ? "most members" : "this node");
    if (off > 1)
        text_add(t, " (raftfsctl status names %u more)", off - 1);
    text_add(t, ". Files get the leader's time: synchronize the clock %s with NTP",
             clocks->has_majority ? "there" : "of each member");
    return true;
}

static bool wrong_clock(const struct health_facts *f, struct text *t)
{
    return f->clocks && health_add_wrong_clock(t, f->raft, f->clocks);
}

static bool overloaded(const struct health_facts *f, struct text *t)
{
    if (f->overloading_client)
        text_add(t,
                 "overloaded: the client %s keeps sending costly commands. They are delayed, and "
                 "slow other writers: stop the program there, or run raftfsctl client remove %s",
                 f->overloading_client, f->overloading_client);
    else if (f->overloading_user)
        text_add(t,
                 "overloaded: uid %u keeps sending costly transactions. They are delayed, and slow "
                 "other writers: stop that user's program",
                 *f->overloading_user);
    return f->overloading_client || f->overloading_user;
}

/* An unreachable member also holds up the upgrade, but an earlier row reports it. */
static bool upgrade_not_over(const struct health_facts *f, struct text *t)
{
    if (f->raft->level >= LEVEL_HIGHEST || !add_members(t, f->raft, is_outdated))
        return false;
    text_add(t, ": runs an older release of raftfs, upgrade it");
    return true;
}

static bool left_open(const struct health_facts *f, struct text *t)
{
    if (!f->open_key_file)
        return false;
    text_add(t,
             "anyone who reaches this node's port is admitted, because %s lists `none`: once all "
             "members have a key, delete that line on each and send SIGHUP",
             f->open_key_file);
    return true;
}

static bool directory_lost(const struct health_facts *f, struct text *t)
{
    if (f->directory_lost)
        text_add(t,
                 "data directory lost: %s was deleted, moved or replaced, so changes are refused. "
                 "Copy the files out of the mount before stopping this node",
                 f->data_dir);
    return f->directory_lost;
}

static bool key_dropped(const struct health_facts *f, struct text *t)
{
    if (f->key_dropped)
        text_add(t,
                 "running without its key: anyone who reaches this node's port is admitted. "
                 "Restart it with -key FILE; or, if that is intended, rm %s/keyed",
                 f->data_dir);
    return f->key_dropped;
}

static bool two_clusters(const struct health_facts *f, struct text *t)
{
    if (f->former_member_at)
        text_add(t,
                 "two clusters: the node at %s still runs the cluster from before --recover, and "
                 "writes there are not seen here. Stop it, then start it with an empty -data "
                 "directory and -join %s",
                 f->former_member_at, f->self->address);
    else if (f->other_cluster_at)
        text_add(t,
                 "two clusters: this node is the only member of one, and the node at %s, which "
                 "-join names, belongs to another. Writes to one are not seen in the other. Keep "
                 "one cluster, and first stop all nodes of the others. On each of those, then move "
                 "the data directory aside and start it. If both are meant to exist, correct -join",
                 f->other_cluster_at);
    return f->former_member_at || f->other_cluster_at;
}

/* A node that has joined once keeps its -join, also when it is recovered or the others leave. */
static bool ignored_join(const struct health_facts *f, struct text *t)
{
    if (f->ignored_join)
        text_add(t,
                 "-join %s is ignored: %s already holds a cluster with this node as its only "
                 "member, and may be the only copy of its data. To keep that cluster, as after "
                 "--recover, let other nodes join this one, or restart without -join. To abandon "
                 "it and join, move the directory aside and restart",
                 f->ignored_join, f->data_dir);
    return f->ignored_join;
}

static bool history_lost(const struct health_facts *f, struct text *t)
{
    const struct recorder_usage *h = &f->history;
    /* A small disk is no lasting fault. This is long enough for the alert RaftfsUnhealthy. */
    if (h->fault == RECORDER_SHRUNK && h->shrunk_ms >= UINT64_C(15) * 60 * 1000)
        return false;
    if (h->fault == RECORDER_SHRUNK)
        text_add(
            t,
            "history shrunk: the disk of %s has space for %ju of its %ju MiB, so older changes "
            "were evicted. Free up space, or lower -o history",
            f->data_dir, (uintmax_t)h->limit_bytes >> 20, (uintmax_t)h->wanted_bytes >> 20);
    else if (h->fault == RECORDER_DISK_FULL)
        text_add(t, "history paused: the disk of %s is nearly full. Free up space", f->data_dir);
    else if (h->fault == RECORDER_FAILED)
        text_add(t, "history paused: %s/history.db has failed. If this persists, check the disk",
                 f->data_dir);
    return h->fault != RECORDER_SOUND;
}

/* After all rows that say what a failing disk has done to the node. */
static bool other_file(const struct health_facts *f, struct text *t)
{
    if (f->disk_trouble)
        text_add(t, "%s", f->disk_trouble);
    return f->disk_trouble;
}

static bool feature_off(const struct health_facts *f, struct text *t)
{
    if (f->degraded)
        text_add(t, "%s", f->degraded);
    return f->degraded;
}

/* The most urgent first. */
static bool (*const faults[])(const struct health_facts *facts, struct text *text) = {
    directory_lost,    bootstrapped_by_mistake,
    key_dropped,       two_clusters,
    ignored_join,      cannot_join,
    no_quorum,         own_replica,
    trees_differ,      has_evicted,
    own_disk,          own_store,
    own_identity,      requests_stuck,
    applying_stalled,  notifier_stuck,
    far_behind,        member_down,
    member_far_behind, member_corrupt,
    scrub_failed,      bad_snapshot,
    member_disk_full,  member_disk_stalled,
    work_stalled,      falls_back,
    wrong_clock,       overloaded,
    upgrade_not_over,  left_open,
    history_lost,      other_file,
    feature_off,
};

void health_describe(const struct health_facts *facts, char out[HEALTH_BYTES])
{
    struct text t = {.out = out, .bytes = HEALTH_BYTES};
    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++)
        if (faults[i](facts, &t))
            break;
    if (facts->conf_file)
        text_add(&t, "%s%s", t.used ? ". Also: " : "", facts->conf_file);
    if (facts->key_file)
        text_add(&t, "%s%s", t.used ? ". Also: " : "", facts->key_file);
    if (t.used == 0)
        text_add(&t, "ok");
}
