/* SPDX-License-Identifier: MIT */
#include "node/identity/persisting.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/thread.h"
#include "disk/disk_error.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"
#include "store/snapshot/snapshot.h"

enum { RETRY_US = 1000 * 1000 };

static void write_copy(uv_work_t *work)
{
    struct node *n = work->data;
    struct persisting *p = &n->identity->persisting;
    if (!p->has_boot_id) {
        p->status = datadir_save(&p->copy);
        return;
    }
    gaps_save(&n->identity->rollback.gaps, p->copy.path);
    do /* deletes wait for this, and a full btrfs refuses even the write in place */
        p->status = datadir_record_boot_id(&p->copy);
    while (p->status == -ENOSPC && store_spare_room(n->store));
}

static void note_boot_id(struct node *n)
{
    struct persisting *p = &n->identity->persisting;
    p->boot_id_recorded = p->status == 0;
    if (p->boot_id_recorded)
        n->dir.boot = p->copy.boot;
    else if (!p->boot_error)
        report_warn("%s/identity cannot be written: %s; %s. Retrying; this node accepts no changes "
                    "until then",
                    n->dir.path, strerror(-p->status), disk_error_remedy(p->status));
    p->boot_error = p->status;
}

static void begin(struct node *n, bool has_boot_id);

static void on_written(uv_work_t *work, int status)
{
    (void)status;
    struct node *n = work->data;
    struct persisting *p = &n->identity->persisting;
    p->writing = false;
    if (p->status < 0)
        p->retry_us = clock_mono_us() + RETRY_US;
    if (p->has_boot_id)
        note_boot_id(n);
    else if (p->status < 0 && report_is_due(&p->reported_us))
        report_warn("%s/identity cannot be updated: %s; %s. Retrying", n->dir.path,
                    strerror(-p->status), disk_error_remedy(p->status));
    if (p->joins && p->status == 0) {
        p->joins = false;
        report_info("this node is a member now");
    }
    if (p->outdated)
        begin(n, false);
}

static void begin(struct node *n, bool has_boot_id)
{
    struct persisting *p = &n->identity->persisting;
    assert(!p->writing);
    p->joins = n->dir.state == DATADIR_MEMBER && (p->joins || p->copy.state == DATADIR_JOINING);
    p->copy = n->dir;
    p->has_boot_id = has_boot_id;
    p->outdated = false;
    p->writing = true;
    p->work.data = n;
    uv_queue_work(&n->loop, &p->work, write_copy, on_written);
}

/* Synced to disk before anything is accepted from the cluster, and while nothing else happens. */
int node_adopt_cluster(struct node *n, uint64_t cluster)
{
    assert(n->dir.state == DATADIR_JOINING);
    uint64_t before = n->dir.identity.cluster;
    n->dir.identity.cluster = cluster;
    int status = datadir_save(&n->dir);
    if (status == 0)
        raft_driver_set_cluster(n->driver, cluster);
    else
        n->dir.identity.cluster = before;
    snapshot_set_own_cluster(n->dir.identity.cluster);
    return status;
}

void node_persist_identity(struct node *n)
{
    debug_assert_thread("loop");
    if (n->identity->persisting.writing)
        n->identity->persisting.outdated = true;
    else
        begin(n, false);
}

bool node_record_boot_id(struct node *n, uint64_t now_us, uint64_t *again_us)
{
    struct persisting *p = &n->identity->persisting;
    if (p->boot_id_recorded) {
        /* The next start would look for the members at their former addresses. */
        if (!p->writing && p->status < 0 && now_us >= p->retry_us && n->fault == FAULT_NONE)
            begin(n, false);
        return true;
    }
    *again_us = p->boot_error && now_us < p->retry_us ? p->retry_us : UINT64_MAX;
    if (!p->writing && now_us >= p->retry_us && n->fault == FAULT_NONE &&
        raft_driver_leader(n->driver) != 0)
        begin(n, true);
    return false;
}
