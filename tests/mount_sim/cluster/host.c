/* SPDX-License-Identifier: MIT */
#include "cluster/host.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "cluster/driver.h"
#include "cluster/quorum.h"
#include "cluster/restarts.h"
#include "machine/fiber.h"
#include "node/identity/datadir.h"
#include "node/identity/persisting.h"
#include "node/node.h"
#include "node/node_state.h"
#include "schedule/outcome.h"

enum { CLUSTER_ID = 0xc1, TIMEOUT_MS = 5000, LOCK_LEASE_MS = 10000 };

struct host hosts[NODES];

struct host *host_current(void)
{
    return &hosts[fiber_node()];
}

void host_init(int node, const char *dir)
{
    char snapshots[2 * HOST_PATH_BYTES];
    struct host *host = &hosts[node];
    *host = (struct host){.node = node,
                          .options = {.data_dir = host->dir,
                                      .mountpoint = host->mountpoint,
                                      .fuse_options = "",
                                      .consistency = CONSISTENCY_LINEARIZABLE,
                                      .linger_ms = LINGER_MS,
                                      .timeout_ms = TIMEOUT_MS,
                                      .lock_lease_ms = LOCK_LEASE_MS}};
    snprintf(host->options.name, sizeof(host->options.name), "n%d", node + 1);
    snprintf(host->mountpoint, sizeof(host->mountpoint), "/mnt/n%c", '1' + node);
    snprintf(host->dir, sizeof(host->dir), "%s/n%d", dir, node + 1);
    snprintf(snapshots, sizeof(snapshots), "%s/snapshots", host->dir);
    if (mkdir(host->dir, 0700) < 0 || mkdir(snapshots, 0700) < 0)
        fail("simulator: %s cannot be made: %s", snapshots, strerror(errno));
}

/* ---- A daemon ---- */

static void on_serving(void)
{
    struct host *host = host_current();
    host->is_serving = true;
    restarts_note_serving(host);
    fiber_wake(host);
}

static void *run_daemon(void *arg)
{
    struct host *host = arg;
    char why[NODE_WHY_BYTES];
    mount_life_init(host->life, &host->options);
    if (node_run(&host->options, host->life, on_serving, why) < 0)
        fail("a daemon gives up: %s", why);
    restarts_note_ended(host, mount_life_finish(host->life, 0));
    return NULL;
}

static void on_ended(struct daemon *daemon)
{
    struct host *host = &hosts[daemon->node];
    if (host->daemon != daemon)
        return; /* its successor has been started */
    host->is_serving = false;
    driver_disconnect(host);
    restarts_note_ended(host, -1);
}

struct daemon *host_start_daemon(int node, struct mount_life *life)
{
    struct host *host = &hosts[node];
    driver_disconnect(host);
    host->life = life ? life : memory_zalloc(sizeof(*life));
    host->is_serving = false;
    host->signal = SIGNALS_NONE;
    host->daemon = daemon_start(node, run_daemon, host);
    host->daemon->on_ended = on_ended;
    return host->daemon;
}

/* ---- daemon/signals.h ---- */

void host_signal(int node, enum signals_event signal)
{
    hosts[node].signal = signal;
    fiber_wake(&hosts[node].signal);
}

/* It does not return each second, since all that the caller then does is a stub. */
enum signals_event signals_next(const struct node_options *options)
{
    (void)options;
    struct host *host = host_current();
    while (host->signal == SIGNALS_NONE)
        fiber_wait(&host->signal, NEVER);
    const enum signals_event signal = host->signal;
    host->signal = SIGNALS_NONE;
    return signal;
}

void signals_request_stop(void *unused)
{
    (void)unused;
    host_signal(fiber_node(), SIGNALS_STOP);
}

/* ---- node/identity/ ---- */

int datadir_continue(struct datadir *dir, const char *path, const char *name, int lock_fd,
                     uint64_t boot, char why[DATADIR_WHY_BYTES])
{
    (void)path;
    (void)why;
    struct host *host = host_current();
    *dir = (struct datadir){.path = host->dir,
                            .lock_fd = lock_fd,
                            .state = DATADIR_MEMBER,
                            .boot = host->boot,
                            .start = boot,
                            .identity = {.cluster = CLUSTER_ID, .id = id_of_node(host->node)}};
    snprintf(dir->identity.name, sizeof(dir->identity.name), "%s", name);
    return 0;
}

int datadir_open(struct datadir *dir, const char *path, const char *name, const char *address,
                 bool joining, char why[DATADIR_WHY_BYTES])
{
    (void)address;
    (void)joining;
    return datadir_continue(dir, path, name, -1, clock_us, why);
}

bool datadir_is_unmade(const struct datadir *dir)
{
    (void)dir;
    return !host_current()->has_store;
}

int datadir_note_made(const struct datadir *dir)
{
    (void)dir;
    host_current()->has_store = true;
    return 0;
}

bool node_record_boot_id(struct node *node, uint64_t now_us, uint64_t *again_us)
{
    (void)now_us;
    (void)again_us;
    if (raft_driver_leader(node->driver))
        node->dir.boot = host_current()->boot = node->dir.start;
    return node->dir.boot == node->dir.start;
}
