/* SPDX-License-Identifier: MIT */
#include "node/repair/recover.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "disk/file.h"
#include "node/history/recorder.h"
#include "node/identity/datadir.h"
#include "node/identity/default_key.h"
#include "node/identity/keyed.h"
#include "node/repair/offline.h"
#include "node/repair/probe.h"
#include "store/snapshot/snapshot_dir.h"
#include "store/snapshot/snapshot_sink.h"

static int check_majority_is_lost(const struct datadir *dir, const char *key_file,
                                  char why[NODE_WHY_BYTES])
{
    char reason[NODE_WHY_BYTES];
    struct keyring *keyring;
    if (dir->peers[0] == '\0')
        return 0;
    /* The key may be lost with its machine. A member that still runs then refuses the probe. */
    const bool has_key = key_file && !default_key_is_missing(key_file);
    int status = keyring_open(&keyring, has_key ? key_file : nullptr, reason);
    if (status == 0) {
        status = probe_for_leader(dir, keyring, reason);
        keyring_close(keyring);
    }
    if (status < 0)
        snprintf(why, NODE_WHY_BYTES,
                 "node %s was not recovered: %.800s. With --force it becomes a separate cluster "
                 "regardless",
                 dir->identity.name, reason);
    return status;
}

/* One that records no cluster may be from before an earlier --recover, and lack newer writes. */
static int install_newer_snapshot(const struct datadir *dir, char why[NODE_WHY_BYTES])
{
    char snapshots[DATADIR_PATH_BYTES], path[SNAPSHOT_PATH_BYTES];
    struct snapshot all[SNAPSHOT_MOST_LISTED];
    uint64_t index = 0, term = 0;
    snprintf(snapshots, sizeof(snapshots), "%s/snapshots", dir->path);
    int status = offline_last_applied(dir, &index, &term, why); /* first: it sets up SQLite */
    if (status < 0)
        return status;
    const struct snapshot *newest = NULL;
    int count = snapshot_list(snapshots, all, NULL);
    for (int i = 0; i < count; i++)
        if (all[i].cluster && all[i].index > (newest ? newest->index : index))
            newest = &all[i];
    if (!newest)
        return 0;
    snapshot_path(path, snapshots, newest->name);
    report_info("%s is newer than store.db: installing it", path);
    return offline_install(dir, path, why);
}

/* After the log and the store were aligned, which may need such a snapshot. */
static int quarantine_newer_snapshots(const struct datadir *dir, char why[NODE_WHY_BYTES])
{
    char snapshots[DATADIR_PATH_BYTES];
    struct snapshot all[SNAPSHOT_MOST_LISTED];
    uint64_t index = 0, term = 0;
    snprintf(snapshots, sizeof(snapshots), "%s/snapshots", dir->path);
    snapshot_sink_remove_left(snapshots);
    int count = snapshot_list(snapshots, all, NULL);
    int status = count > 0 ? offline_last_applied(dir, &index, &term, why) : 0;
    for (int i = 0; status == 0 && i < count; i++) {
        if (all[i].index <= index)
            continue;
        status = snapshot_abandon(snapshots, all[i].name,
                                  "is beyond store.db and does not record its cluster");
        if (status < 0)
            snprintf(why, NODE_WHY_BYTES, "node %s was not recovered: cannot rename %.400s/%s: %s",
                     dir->identity.name, snapshots, all[i].name, strerror(-status));
    }
    return status;
}

static int leave_cluster(struct datadir *dir, char why[NODE_WHY_BYTES])
{
    char snapshots[DATADIR_PATH_BYTES];
    snprintf(snapshots, sizeof(snapshots), "%s/snapshots", dir->path);
    recorder_delete(dir->path); /* it may have entries that this node's log has lost */
    snapshot_erase_cluster(snapshots);
    dir->identity.cluster = datadir_draw();
    dir->peers[0] = '\0';
    return dir->identity.cluster ? datadir_save_or_explain(dir, why) : -EIO;
}

static int cut_tail(struct datadir *dir, const struct raft_log_tail *tail, bool allowed,
                    char why[NODE_WHY_BYTES])
{
    uint64_t applied_index = 0, applied_term = 0;
    char log_dir[PATH_MAX];
    file_join(dir->path, "log", log_dir);
    int status = offline_last_applied(dir, &applied_index, &applied_term, why);
    if (status < 0)
        return status;
    /* Terms count too: the tail may have replaced entries of a deposed leader, which come back. */
    bool store_wins = applied_index > tail->last_index || applied_term > tail->last_term;
    uintmax_t kept = store_wins ? applied_index : tail->last_index;
    uintmax_t kept_term = store_wins ? applied_term : tail->last_term;
    if (!allowed) {
        snprintf(why, NODE_WHY_BYTES,
                 "node %s was not recovered: its log ends in %u corrupt bytes after entry %ju of "
                 "term %ju, and store.db is at entry %ju. Cutting them loses any write after entry "
                 "%ju or after term %ju, even an acknowledged one. To accept that, keep a copy of "
                 "%s and add --cut-log",
                 dir->identity.name, tail->bytes, (uintmax_t)tail->last_index,
                 (uintmax_t)tail->last_term, (uintmax_t)applied_index, kept, kept_term, dir->path);
        return -EUCLEAN;
    }
    /* In this order: a crash must not leave a member of the old cluster that has forgotten votes.
     */
    status = leave_cluster(dir, why);
    if (status == 0)
        status = raft_log_cut_tail(log_dir, tail, why);
    if (status == 0)
        report_warn("cut %u corrupt bytes from the end of the log: any write after entry %ju or "
                    "after term %ju is lost, even an acknowledged one",
                    tail->bytes, kept, kept_term);
    return status;
}

/* Returns how many segments remain, or a negative errno. */
static int salvage_log(struct datadir *dir, char why[NODE_WHY_BYTES])
{
    uint64_t index = 0, term = 0;
    char log_dir[PATH_MAX];
    file_join(dir->path, "log", log_dir);
    int status = offline_last_applied(dir, &index, &term, why);
    if (status == 0)
        status = leave_cluster(dir, why); /* first, as for a cut */
    if (status == 0)
        status = raft_log_salvage(log_dir, index, why);
    if (status >= 0)
        report_warn("%s/log %s: store.db is at entry %ju of term %ju, and any later write may be "
                    "lost, even an acknowledged one. Keep the other members' directories until "
                    "you have checked the files",
                    dir->path, status ? "lacks segments" : "has no usable segment",
                    (uintmax_t)index, (uintmax_t)term);
    return status;
}

static int recover(struct datadir *dir, const char *key_file, const struct recover_options *how,
                   char why[NODE_WHY_BYTES])
{
    if (dir->state != DATADIR_MEMBER) {
        snprintf(why, NODE_WHY_BYTES,
                 "node %s has never become a member: there is nothing to recover in %s",
                 dir->identity.name, dir->path);
        return -EINVAL;
    }
    struct raft_log_tail tail;
    snapshot_set_own_cluster(dir->identity.cluster);
    int status = how->force ? 0 : check_majority_is_lost(dir, key_file, why);
    if (status < 0)
        return status;
    bool has_gap = offline_log_lacks_segments(dir), is_gone = false;
    bool has_tail = !has_gap && offline_find_tail(dir, &tail);
    if (!has_tail || how->cut_log) /* a refusal changes nothing */
        status = install_newer_snapshot(dir, why);
    if (status == 0 && has_gap) {
        int segments = salvage_log(dir, why);
        status = segments < 0 ? segments : 0;
        is_gone = segments == 0;
        has_tail = segments > 0 && offline_find_tail(dir, &tail);
    }
    if (status == 0 && has_tail)
        status = cut_tail(dir, &tail, how->cut_log, why);
    if (status == 0)
        status = offline_stand_alone(dir, is_gone, why);
    if (status == 0)
        status = quarantine_newer_snapshots(dir, why);
    if (status == -EUCLEAN && how->cut_log && !has_tail)
        report_error("nothing was cut: the damage is not confined to the end of the log");
    return status < 0 ? status : leave_cluster(dir, why);
}

int node_recover(const struct node_options *o, const struct recover_options *how,
                 char why[NODE_WHY_BYTES])
{
    struct datadir dir;
    char recorded[PATH_MAX];
    int status = datadir_open_existing(&dir, o->data_dir, o->name, why);
    if (status < 0)
        return status;
    const char *key_file = keyring_path(o->keyring);
    if (!key_file && keyed_lookup(dir.path, recorded))
        key_file = recorded;
    status = recover(&dir, key_file, how, why);
    if (status == 0) {
        /* The directory records only the advertised address. */
        bool given = strcmp(o->advertise, dir.identity.address) == 0;
        report_warn("node %s is now a cluster of its own; any write that only the lost members "
                    "acknowledged is gone",
                    dir.identity.name);
        offline_report_next_steps(&dir, o, given ? o->address : dir.identity.address, key_file);
        if (!given)
            report_info("if this node ran with -advertise %s, keep that option and its -addr",
                        dir.identity.address);
    }
    datadir_close(&dir);
    return status;
}
