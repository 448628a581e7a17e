/* SPDX-License-Identifier: MIT */
/*
 * catchup.c - stands for node/snapshot/: a node skips entries by a real snapshot of the leader's
 * store.
 *
 * The snapshot is written straight into the receiver's directory. It is installed on the apply
 * thread, and the node's own callbacks follow, as in node/snapshot/fetching.c.
 */
#include "node/snapshot/catchup.h"

#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "cluster/driver.h"
#include "cluster/event.h"
#include "cluster/link.h"
#include "cluster/log.h"
#include "cluster/quorum.h"
#include "machine/clock.h"
#include "node/applier.h"
#include "node/node_state.h"
#include "schedule/outcome.h"
#include "store/snapshot/browser.h"
#include "store/snapshot/install.h"

enum { ASK_AGAIN_US = 500 * MS };

struct snapshots {
    struct browser *browser;
};

/* It outlives the driver, since the applier is closed later. */
struct fetching {
    struct node *node;
    struct buf *path;
    uint64_t index; /* that is installed; 0: not yet */
};

void catchup_require(struct host *host)
{
    const int leader = quorum_leader();
    if (driver_runs(host) && host->driver->jump == JUMP_NONE && leader >= 0 &&
        leader != host->node && host->driver->commit_index < log_last_index())
        host->driver->jump = JUMP_ASKING;
}

/* ---- The leader ---- */

/* Two leaders must not write into one directory at once. A writer may die, so this expires. */
static uint64_t busy_until_us[NODES];

static void send_snapshot(struct raft_driver *d, int to)
{
    static const atomic_bool cancel;
    char path[2 * HOST_PATH_BYTES];
    struct snapshot taken;
    if (driver_needs_snapshot(d->host) || d->host->slow_disks || clock_us < busy_until_us[to])
        return;
    busy_until_us[to] = clock_us + ASK_AGAIN_US;
    const int used = snprintf(path, sizeof(path), "%s/snapshots", hosts[to].dir);
    store_never_wait(false);
    const int status = snapshot_take(d->node->store, path, &cancel, &taken);
    store_never_wait(true);
    busy_until_us[to] = 0;
    if (status < 0)
        fail("a snapshot cannot be taken: %s", strerror(-status));
    snprintf(path + used, sizeof(path) - (size_t)used, "/%s", taken.name);
    struct buf **payloads = memory_alloc(sizeof(struct buf *));
    payloads[0] = buf_copy(path, (uint32_t)strlen(path) + 1);
    link_send(
        d->host->node, to,
        (struct message){
            .kind = MESSAGE_SNAPSHOT, .index = taken.index, .count = 1, .payloads = payloads});
}

/* ---- The node that lags ---- */

/* The apply thread. */
static void install(void *ctx)
{
    struct fetching *f = ctx;
    struct node *n = f->node;
    uint64_t index, term;
    int status = store_install(n->store, (const char *)f->path->data, &index, &term);
    if (status == 0)
        status = n->catchup->callbacks->on_replaced(n);
    if (status < 0)
        fail("a snapshot cannot be installed: %s", strerror(-status));
    f->index = index;
    node_wake(n);
}

void catchup_receive(struct raft_driver *d, const struct message *m)
{
    struct fetching *f = d->node->catchup->fetching;
    if (m->kind == MESSAGE_ASK_SNAPSHOT) {
        send_snapshot(d, m->from);
    } else if (d->jump == JUMP_ASKING && m->index > d->commit_index) {
        d->jump = JUMP_INSTALLING;
        f->path = buf_ref(m->payloads[0]);
        event_raise(d->host->node, NULL, "installs", NULL);
        applier_call(d->node->applier, install, f);
    }
}

static void finish(struct raft_driver *d, struct fetching *f)
{
    const uint64_t index = f->index;
    const int node = d->host->node;
    trace(TRACE_CALLS, "n%d has jumped from entry %ju to %ju by a snapshot", node + 1,
          d->handed_index, index);
    tally("cluster", "snapshot installed");
    buf_drop(&f->path);
    f->index = 0;
    d->jump = JUMP_NONE;
    d->commit_index = d->last_index = d->appended_index = d->handed_index = index;
    d->callbacks.appended(d->callbacks.ctx, index, &log_entry(index)->raft, 0);
    d->node->catchup->callbacks->on_installed(d->node, index, NULL);
    if (d->leader)
        link_send(node_of_id(d->leader), node,
                  (struct message){.kind = MESSAGE_COMMITTED, .index = log_last_index()});
    quorum_review();
    node_rerun(d->node);
    event_raise(node, NULL, "installed", NULL);
}

uint64_t node_pump_catchup(struct node *n, bool repairs, uint64_t now_us)
{
    (void)repairs;
    struct raft_driver *d = n->driver;
    struct catchup *catchup = n->catchup;
    if (catchup->fetching->index)
        finish(d, catchup->fetching);
    if (d->jump != JUMP_ASKING || !d->leader || raft_driver_leads(d))
        return UINT64_MAX;
    if (now_us >= catchup->again_us) {
        catchup->again_us = now_us + ASK_AGAIN_US;
        link_send(d->host->node, node_of_id(d->leader),
                  (struct message){.kind = MESSAGE_ASK_SNAPSHOT});
    }
    return catchup->again_us;
}

bool fetching_is_installing(const struct fetching *fetching)
{
    return fetching->path != NULL;
}

/* ---- Beginning and end ---- */

int node_open_snapshots(struct node *n, const struct handover *predecessor)
{
    char dir[NODE_PATH_BYTES];
    struct snapshots *snapshots = n->catchup->snapshots = memory_alloc(sizeof(*snapshots));
    node_path(n, "snapshots", dir);
    snapshots->browser = browser_open(dir, n->dir.path);
    if (predecessor)
        browser_restore(snapshots->browser, predecessor);
    return 0;
}

struct browser *snapshots_browser(const struct snapshots *snapshots)
{
    return snapshots->browser;
}

void snapshots_close(struct snapshots *snapshots)
{
    browser_close(snapshots->browser);
    memory_free(snapshots);
}

void node_open_catchup(struct node *n, const struct catchup_callbacks *callbacks)
{
    n->catchup->callbacks = callbacks;
    n->catchup->fetching = memory_alloc(sizeof(struct fetching));
    *n->catchup->fetching = (struct fetching){.node = n};
}

void node_close_catchup(struct node *n)
{
    buf_unref(n->catchup->fetching->path);
    memory_free(n->catchup->fetching);
}
