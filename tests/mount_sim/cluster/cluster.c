/* SPDX-License-Identifier: MIT */
#include "cluster/cluster.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "cluster/directory.h"
#include "cluster/driver.h"
#include "cluster/fault.h"
#include "cluster/host.h"
#include "cluster/link.h"
#include "cluster/log.h"
#include "cluster/quorum.h"
#include "cluster/request_steps.h"
#include "cluster/statements.h"
#include "formats/level.h"
#include "fuse/buffer/layer.h"
#include "fuse/file/layer.h"
#include "fuse/mount_state.h"
#include "kernel/kernel.h"
#include "machine/fiber.h"
#include "machine/random.h"
#include "machine/system.h"
#include "machine/wrap.h"
#include "node/duties/duties.h"
#include "node/node_state.h"
#include "node/requests/requests.h"
#include "schedule/outcome.h"

enum { FIRST_LOOK_US = MS, LAST_LOOK_US = 250 * MS, PATIENCE_US = 60 * SECOND };

static char root[HOST_PATH_BYTES / 2];

static struct node *running_node(int node)
{
    return driver_runs(&hosts[node]) ? hosts[node].driver->node : NULL;
}

struct mount *cluster_mount(int node)
{
    return running_node(node) ? running_node(node)->mount : NULL;
}

struct store *cluster_store(int node)
{
    return running_node(node) ? running_node(node)->store : NULL;
}

/* ---- Waiting for the nodes ---- */

static const char *lag_of(int node)
{
    struct node *n = running_node(node);
    if (!n || !hosts[node].is_serving)
        return "it does not serve";
    const struct raft_driver *d = n->driver;
    if (quorum_leader() < 0 || d->term != quorum_term() || contact_is_lost(&n->requests->contact))
        return "it has no contact";
    if (!changes_session(n->requests->changes))
        return "it has no session";
    if (barriers_applied_index(n->requests->barriers) != log_last_index())
        return "it does not catch up";
    return changes_pending(n->requests->changes) ? "a change is still pending" : NULL;
}

static const char *unrest_of(int node)
{
    const char *lag = lag_of(node);
    if (lag)
        return lag;
    if (links_carry_command()) /* its caller may have given it up */
        return "a command is still on its way";
    const struct mount *m = cluster_mount(node);
    if (m->running || kernel_pending_requests(node))
        return "something is still running";
    return list_is_empty(&m->files->handles) ? NULL : "a handle is left";
}

/* Until no node has a reason to wait for. */
static void await_all(const char *(*reason_of)(int node))
{
    const uint64_t until_us = clock_us + PATIENCE_US;
    uint64_t pause_us = FIRST_LOOK_US;
    for (int node = 0; node < NODES;) {
        const char *reason = reason_of(node++);
        if (!reason)
            continue;
        if (clock_us > until_us)
            fail("hang: n%d does not come to rest: %s", node, reason);
        fiber_sleep(pause_us);
        pause_us = pause_us < LAST_LOOK_US ? 2 * pause_us : pause_us;
        node = 0;
    }
}

void cluster_await_rest(void)
{
    struct store_totals first, other;
    faults_finish();
    await_all(unrest_of);
    store_totals(cluster_store(0), &first);
    for (int node = 1; node < NODES; node++) {
        store_totals(cluster_store(node), &other);
        if (other.applied_index == first.applied_index && other.fingerprint != first.fingerprint)
            fail("the stores of n1 and n%d differ", node + 1);
    }
}

/* ---- A call on a node's loop ---- */

struct call {
    struct inbox_item item;
    struct node *node;
    void (*run)(struct call *call);
    bool is_done;
    struct backend_change change;
};

static void deliver_call(struct inbox_item *item)
{
    ((struct call *)item)->run((struct call *)item);
}

static void end_call(struct call *call)
{
    call->is_done = true;
    fiber_wake(call);
}

static void call_on_loop(int node, struct call *call)
{
    call->item.deliver = deliver_call;
    call->node = running_node(node);
    inbox_put(&call->node->inbox, &call->item);
    while (!call->is_done)
        fiber_wait(call, NEVER);
}

static void on_volume(struct backend_change *change, int status, const struct store_result *result)
{
    if (status < 0 || result->status < 0)
        fail("simulator: no volume: %s", strerror(status < 0 ? -status : -result->status));
    end_call(map_entry(change, struct call, change));
}

static void pass_to_backend(struct call *call)
{
    call->node->backend->change(call->node, &call->change);
}

void cluster_make_volume(uint64_t ino)
{
    const struct command command = {
        .op = COMMAND_CREATE_VOLUME, .ino = ino, .mode = COMMAND_BUFFERED_YES};
    call_on_loop(
        0, &(struct call){.run = pass_to_backend,
                          .change = {.command = command_encode(&command), .done = on_volume}});
    await_all(lag_of);
}

/* ---- Starting ---- */

static void start_nodes(const char *dir, unsigned level, enum consistency consistency)
{
    links_init();
    quorum_init();
    log_init(level);
    for (int node = 0; node < NODES; node++)
        host_init(node, dir);
    for (int node = 0; node < NODES; node++) {
        hosts[node].options.consistency = consistency;
        hosts[node].options.max_level = level < LEVEL_HIGHEST ? (uint8_t)level : 0;
        kernel_boot(node, (struct kernel_options){0});
        host_start_daemon(node, NULL);
    }
    await_all(lag_of);
    if (quorum_leader() != 0)
        quorum_elect(0);
    await_all(lag_of);
}

void cluster_start(const char *dir)
{
    if (snprintf(root, sizeof(root), "%s", dir) >= (int)sizeof(root))
        fail("simulator: the path %s is too long", dir);
    system_init();
    request_steps_watch();
    start_nodes(root, LEVEL_HIGHEST, CONSISTENCY_LINEARIZABLE);
}

/* For what a daemon or a store decides only at its start. */
static void start_anew(unsigned level, enum consistency consistency)
{
    char dir[HOST_PATH_BYTES];
    snprintf(dir, sizeof(dir), "%s/anew", root);
    if (mkdir(dir, 0700) < 0)
        fail("simulator: %s cannot be made: %s", dir, strerror(errno));
    daemons_end_all();
    start_nodes(dir, level, consistency);
}

/* A short write-ahead log is quick to put back. */
static void save_store(struct call *call)
{
    store_never_wait(false);
    statements_prepare_all(call->node->store);
    store_save(call->node->store);
    store_truncate_wal(call->node->store);
    store_save(call->node->store);
    store_never_wait(true);
    end_call(call);
}

void cluster_keep(void)
{
    cluster_await_rest();
    for (int node = 0; node < NODES; node++)
        call_on_loop(node, &(struct call){.run = save_store});
    fiber_sleep(SECOND); /* until the nodes' timers have expired */
    faults_forget();
    directory_keep(root);
}

void cluster_put_back(void)
{
    directory_put_back();
}

/* ---- A schedule's options ---- */

/* A later daemon's mount is eager too. */
WRAP(struct buffer *, buffer_new, struct mount *mount)
{
    struct buffer *buffer = __real_buffer_new(mount);
    buffer->is_eager = host_current()->is_eager;
    return buffer;
}

/* The running daemon has copied two of them. Restarting it would take longer than a schedule. */
static void set_options(struct host *host, const struct cluster_options *options)
{
    struct node_options *o = &host->options;
    struct node *n = host->driver->node;
    struct requests *r = n->requests;
    o->timeout_ms = options->timeout_ms ? options->timeout_ms : o->timeout_ms;
    o->lock_lease_ms = options->lock_lease_ms ? options->lock_lease_ms : o->lock_lease_ms;
    o->consistency = options->consistency ? options->consistency : o->consistency;
    n->mount->buffer->is_eager = host->is_eager = options->is_eager;
    n->backend->timeout_ms = o->timeout_ms;
    r->contact.timeout_us = (uint64_t)o->timeout_ms * MS;
    n->duties->leases.length_us = (uint64_t)o->lock_lease_ms * MS;
    delegation_revoke_close(&n->duties->revokes);
    delegation_revoke_init(&n->duties->revokes, n->store, r->changes, r->contact.timeout_us,
                           n->duties->leases.length_us);
    node_wake(n);
}

unsigned cluster_level(const struct cluster_options *options)
{
    return options->level ? options->level : LEVEL_HIGHEST;
}

void cluster_begin(const struct cluster_options *options, uint64_t timing)
{
    const unsigned level = cluster_level(options);
    if (level != LEVEL_HIGHEST || options->consistency == CONSISTENCY_LOCAL)
        start_anew(level, options->consistency);
    random_begin(timing);
    for (int node = 0; node < NODES; node++)
        set_options(&hosts[node], options);
    if (quorum_leader() != (int)options->leader)
        quorum_elect((int)options->leader);
    await_all(lag_of);
    fibers_choose_pace();
    fibers_delay_detached((uint64_t)options->preempted_ms * MS);
    links_choose_speed();
    drivers_choose_leases();
    if (!options->has_common_paths)
        system_choose_rare_paths();
}
