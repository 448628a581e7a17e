/* SPDX-License-Identifier: MIT */
#include "node/repair/restore.h"

#include <inttypes.h>

#include "base/report.h"
#include "node/identity/datadir.h"
#include "node/identity/keyed.h"
#include "node/repair/offline.h"
#include "store/snapshot/install.h"

static int restore(struct datadir *dir, const char *snapshot_path, char why[NODE_WHY_BYTES])
{
    int status = store_restore(snapshot_path, dir->path, dir->identity.id, why);
    if (status == 0)
        status = offline_stand_alone(dir, true, why);
    if (status == 0)
        status = datadir_save_or_explain(dir, why);
    if (status < 0)
        (void)datadir_empty_again(dir);
    return status;
}

int node_restore(const char *snapshot_path, const struct node_options *o, char why[NODE_WHY_BYTES])
{
    struct datadir dir;
    int status = datadir_open_empty(&dir, o->data_dir, o->name, o->advertise, why);
    if (status < 0)
        return status;
    status = restore(&dir, snapshot_path, why);
    if (status == 0) {
        keyed_record(dir.path, o->keyring);
        report_info("restored %s into %s: node %s is the only member of a new cluster",
                    snapshot_path, o->data_dir, o->name);
        offline_report_next_steps(&dir, o, o->address, keyring_path(o->keyring));
    }
    datadir_close(&dir);
    return status;
}

int node_check_backup(const char *snapshot_path, char why[NODE_WHY_BYTES])
{
    uint64_t index, cluster;
    int status = store_check_snapshot(snapshot_path, &index, &cluster, why);
    if (status == 0 && cluster) /* examples/backup.sh reads this */
        report_info("%s is sound: it holds the tree as of index %" PRIu64 " of cluster %016" PRIx64,
                    snapshot_path, index, cluster);
    else if (status == 0)
        report_info("%s is sound: it holds the tree as of index %" PRIu64, snapshot_path, index);
    return status;
}
