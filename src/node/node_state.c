/* SPDX-License-Identifier: MIT */
#include "node/node_state.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/thread.h"
#include "daemon/signals.h"

static void on_rerun(uv_idle_t *idle)
{
    (void)idle; /* being active is all that it is for */
}

void node_rerun(struct node *n)
{
    debug_assert_thread("loop");
    if (n->phase == NODE_RUNNING)
        uv_idle_start(&n->rerun, on_rerun);
}

void node_wake(struct node *n)
{
    uv_async_send(&n->inbox.wake);
}

void node_announce_status(struct node *n)
{
    debug_assert_thread("loop");
    struct mount *mount = n->mount;
    if (mount)
        mount_state_changed(mount);
    n->status_outdated = n->phase == NODE_RUNNING;
    node_rerun(n);
}

static bool note_fault(struct node *n, enum node_fault fault)
{
    assert(fault != FAULT_NONE);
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

void node_path(const struct node *n, const char *name, char path[NODE_PATH_BYTES])
{
    snprintf(path, NODE_PATH_BYTES, "%s/%s", n->dir.path, name);
}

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
