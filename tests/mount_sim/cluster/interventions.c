/* SPDX-License-Identifier: MIT */
#include "cluster/interventions.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/host.h"
#include "cluster/restarts.h"
#include "fuse/keeper/ledger.h"
#include "fuse/keeper/protocol.h"
#include "machine/wrap.h"
#include "schedule/outcome.h"

/* ---- The data directory ---- */

static bool has_same_change_time(int fd, const struct stat *before)
{
    struct stat now;
    return fstat(fd, &now) == 0 && now.st_ctim.tv_sec == before->st_ctim.tv_sec &&
           now.st_ctim.tv_nsec == before->st_ctim.tv_nsec;
}

/* The real clock of files is coarse, and a gap takes no real time. */
static void touch(struct host *host, const char *name)
{
    char path[2 * HOST_PATH_BYTES];
    struct stat before;
    snprintf(path, sizeof(path), "%s/%s", host->dir, name);
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || fstat(fd, &before) < 0)
        fail("simulator: %s cannot be written: %s", name, strerror(errno));
    while (futimens(fd, NULL) == 0 && has_same_change_time(fd, &before))
        continue;
    close(fd);
}

static void add_to_folder(struct host *host, const char *name)
{
    char path[2 * HOST_PATH_BYTES];
    snprintf(path, sizeof(path), "%s/%s", host->dir, name);
    mkdir(path, 0700);
    snprintf(path, sizeof(path), "%s/1", name);
    touch(host, path);
}

/* ---- The ledger ---- */

static void edit_ledger(struct host *host, const char *name)
{
    struct keeper_parcel kept;
    if (keeper_ask(host->dir, KEEPER_SHOW, &kept) < 0 || kept.fds[KEEPER_FUSE] < 0)
        return;
    struct ledger *ledger = ledger_open(kept.fds[KEEPER_LEDGER]);
    if (strcmp(name, "key") == 0)
        ledger->head->key = 1;
    else
        ledger->head->deposit_version = HANDOVER_VERSION + 1;
    ledger_close(ledger);
    keeper_close_fds(&kept, KEEPER_LISTENER);
}

/* ---- Options ---- */

static void change_option(struct host *host, const char *name)
{
    struct node_options *o = &host->options;
    if (strcmp(name, "options") == 0)
        o->fuse_options = o->fuse_options[0] ? "" : "noexec";
    else if (o->mountpoint != host->mountpoint)
        o->mountpoint = host->mountpoint;
    else
        o->mountpoint = strcmp(name, "nomount") == 0 ? NULL : "/mnt/elsewhere";
}

/* ---- The table ---- */

static const struct intervention {
    const char *name;
    void (*apply)(struct host *host, const char *name);
    bool changes_mount;
} interventions[] = {
    {"identity", touch, false},       {"client", touch, false},
    {"log", add_to_folder, false},    {"store.db", touch, false},
    {"store.db-wal", touch, false},   {"orphans", add_to_folder, false},
    {"release", edit_ledger, false},  {"key", edit_ledger, true},
    {"options", change_option, true}, {"mountpoint", change_option, true},
    {"nomount", change_option, true}, {0},
};

static const struct intervention *planned[NODES];

bool interventions_plan(int node, const char *name)
{
    const struct intervention *row = interventions;
    while (row->name && strcmp(row->name, name) != 0)
        row++;
    planned[node] = row->name ? row : NULL;
    return row->name != NULL;
}

/* A new daemon has not looked at its options, its directory or a keeper before this. */
WRAP(void, mount_life_withdraw, struct mount_life *life, uint64_t key)
{
    struct host *host = host_current();
    const struct intervention *row = planned[host->node];
    planned[host->node] = NULL;
    if (row) {
        trace(TRACE_CALLS, "n%d starts with a change of: %s", host->node + 1, row->name);
        tally("intervention", row->name);
        restarts_note_intervention(host->node, row->changes_mount);
        row->apply(host, row->name);
    }
    __real_mount_life_withdraw(life, key);
}
