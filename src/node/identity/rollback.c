/* SPDX-License-Identifier: MIT */
#include "node/identity/rollback.h"

#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "node/identity/identity_state.h"
#include "node/node_state.h"
#include "node/requests/requests.h"

/* ---- Boot IDs ---- */

static int unreadable(struct node *n, const char *name, int status)
{
    snprintf(n->why, NODE_WHY_BYTES, "%s/%s cannot be read: %s; check this node's disk",
             n->dir.path, name, strerror(-status));
    return status;
}

int node_load_boot_ids(struct node *n)
{
    int status = boot_ids_load(&n->identity->rollback.boot_ids, n->store);
    if (status < 0)
        return unreadable(n, "store.db", status);
    /* If only DIR/identity was rolled back, nothing is lost: the store has the later ID. */
    uint64_t stored = boot_ids_last(&n->identity->rollback.boot_ids, n->dir.identity.id);
    n->identity->rollback.last_boot_id = stored > n->dir.boot ? stored : n->dir.boot;
    status = gaps_load(&n->identity->rollback.gaps, n->dir.path, n->dir.identity.id);
    if (status < 0)
        return unreadable(n, "gaps", status);
    gaps_add(&n->identity->rollback.gaps, n->identity->rollback.last_boot_id, n->dir.start);
    return 0;
}

uint64_t node_known_boot_id(void *ctx, raft_id peer)
{
    struct node *n = ctx;
    return boot_ids_last(&n->identity->rollback.boot_ids, peer);
}

/* Once this run has a session, a later boot ID belongs to a duplicate instance. */
bool node_is_known_boot_id(void *ctx, uint64_t boot_id)
{
    struct node *n = ctx;
    if (gaps_contain(&n->identity->rollback.gaps, boot_id))
        return false;
    return boot_id <= n->identity->rollback.last_boot_id || boot_id == n->dir.start ||
           changes_session(n->requests->changes) != 0;
}

static void note_rollback(struct node *n, const char *what)
{
    if (node_ends(n, FAULT_ROLLED_BACK))
        report_error("%s was rolled back to an earlier state (%s) and lacks entries that this node "
                     "acknowledged: resynchronizing from the other members",
                     n->dir.path, what);
}

void node_note_boot_id(struct node *n, uint64_t incarnation, uint64_t boot_id)
{
    boot_ids_note(&n->identity->rollback.boot_ids, incarnation, boot_id);
    if (incarnation == n->dir.identity.id && !node_is_known_boot_id(n, boot_id))
        note_rollback(n, "the cluster has seen a later run of this node");
}

void node_note_stored_boot_ids(struct node *n)
{
    node_note_boot_id(n, n->dir.identity.id,
                      boot_ids_last(&n->identity->rollback.boot_ids, n->dir.identity.id));
}

/* ---- Evidence from the core ---- */

void node_on_amnesia(void *ctx, enum raft_amnesia whose, uint64_t index)
{
    struct node *n = ctx;
    char what[64] = "another member has seen a later run of this node";
    if (index)
        snprintf(what, sizeof(what), "its log should reach entry %ju", (uintmax_t)index);
    if (whose == RAFT_AMNESIA_OWN) {
        note_rollback(n, what);
        return;
    }
    node_fail(n,
              "the other members have lost writes: committed entry %ju is in %s but not in the "
              "leader's log. This node keeps its data and exits. Either stop the others and "
              "--recover this node, or start it with an empty -data directory and -join them",
              (uintmax_t)index, n->dir.path);
}
