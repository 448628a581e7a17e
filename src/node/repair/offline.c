/* SPDX-License-Identifier: MIT */
#include "node/repair/offline.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "node/reconcile.h"
#include "store/snapshot/shed.h"

/* Nothing can be open on a node that does not run. */
static bool is_open(void *ctx, uint64_t ino)
{
    (void)ctx;
    (void)ino;
    return false;
}

int offline_stand_alone(const struct datadir *dir, bool create, char why[NODE_WHY_BYTES])
{
    struct reconcile standing;
    struct store *store = NULL;
    struct store_options options = {
        .dir = dir->path, .incarnation = dir->identity.id, .is_open = is_open};
    int status = store_open(&options, &store, why);
    if (status < 0)
        return status;
    if (store_has_shed(store)) {
        snprintf(why, NODE_WHY_BYTES,
                 "%s lacks the content of large files, since it was making room for a snapshot: "
                 "recover another member, or --restore a snapshot",
                 dir->path);
        store_close(store);
        return -EUCLEAN;
    }
    reconcile_init(&standing, store, dir->path);
    if (create)
        status = raft_driver_make_log(standing.log_dir, dir->identity.id, why);
    if (status == 0)
        status = raft_driver_recover(&standing.start, &dir->identity, why);
    reconcile_close(&standing);
    store_close(store);
    return status;
}

int offline_save(const struct datadir *dir, char why[NODE_WHY_BYTES])
{
    int status = datadir_save(dir);
    if (status < 0)
        snprintf(why, NODE_WHY_BYTES, "%s/identity cannot be written: %s", dir->path,
                 strerror(-status));
    return status;
}
