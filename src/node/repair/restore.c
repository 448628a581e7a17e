/* SPDX-License-Identifier: MIT */
#include "node/repair/restore.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/report.h"
#include "node/identity/datadir.h"
#include "node/identity/keyed.h"
#include "node/repair/offline.h"
#include "store/scrub.h"
#include "store/snapshot/install.h"
#include "store/snapshot/snapshot.h"

/* A corrupt backup may be the only copy, and most of it may be right: hence `force`. */
static int check_fingerprint(const char *path, bool force, char why[NODE_WHY_BYTES])
{
    static const atomic_bool never;
    if (scrub_snapshot(path, &never) != SCRUB_MISMATCH)
        return 0;
    snprintf(why, NODE_WHY_BYTES,
             "%.600s is corrupt: its rows do not match its fingerprint. %s: the node then serves "
             "wrong data until its first scrub, so copy the files out of .raft/local, and check "
             "them",
             path, force ? "It is restored" : "Restore another backup, or add --force");
    if (!force)
        return -EUCLEAN;
    report_warn("%s", why);
    return 0;
}

static int restore(struct datadir *dir, const char *snapshot_path, bool force,
                   char why[NODE_WHY_BYTES])
{
    int status = store_restore(snapshot_path, dir->path, dir->identity.id, why);
    if (status == 0)
        status = check_fingerprint(snapshot_path, force, why);
    if (status == 0)
        status = offline_stand_alone(dir, true, why);
    if (status == 0)
        status = datadir_save_or_explain(dir, why);
    if (status < 0)
        (void)datadir_empty_again(dir);
    return status;
}

int node_restore(const char *snapshot_path, const struct node_options *o, bool force,
                 char why[NODE_WHY_BYTES])
{
    struct datadir dir;
    int status = datadir_open_empty(&dir, o->data_dir, o->name, o->advertise, why);
    if (status < 0)
        return status;
    status = restore(&dir, snapshot_path, force, why);
    if (status == 0) {
        keyed_record(dir.path, o->keyring);
        report_info("restored %s into %s: node %s is the only member of a new cluster",
                    snapshot_path, o->data_dir, o->name);
        offline_report_next_steps(&dir, o, o->address, keyring_path(o->keyring));
    }
    datadir_close(&dir);
    return status;
}

static void compare_clusters(uint64_t of_backup, const char *data_dir)
{
    uint64_t own = datadir_cluster(data_dir);
    if (!of_backup)
        report_warn("it does not record its cluster");
    else if (!own)
        report_warn("the cluster of %s is unknown: give a member's data directory, as a user who "
                    "may read it",
                    data_dir);
    else if (own != of_backup)
        report_warn("it is of another cluster than %s, which belongs to %016" PRIx64, data_dir,
                    own);
    else
        report_info("it is of the same cluster as %s", data_dir);
}

int node_check_backup(const char *snapshot_path, const char *data_dir, char why[NODE_WHY_BYTES])
{
    struct snapshot found;
    char time[SNAPSHOT_TIME_BYTES], cluster[32] = "";
    int status = store_check_snapshot(snapshot_path, &found, why);
    if (status != 0)
        return status;
    if (found.cluster) /* examples/backup.sh reads this */
        snprintf(cluster, sizeof(cluster), " of cluster %016" PRIx64, found.cluster);
    snapshot_change_time(&found, time);
    report_info("%s is sound: it holds the tree as of index %" PRIu64 "%s%s%s", snapshot_path,
                found.index, cluster, time[0] ? ", and its last change was at " : "", time);
    if (data_dir)
        compare_clusters(found.cluster, data_dir);
    return 0;
}
