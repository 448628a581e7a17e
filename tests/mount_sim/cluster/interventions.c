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
#include "fuse/keeper/spool.h"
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

struct spool_copy {
    struct spool spool;
    unsigned records;
};

static bool copy_all_but_second(void *ctx, uint32_t tag, const void *data, uint32_t bytes)
{
    struct spool_copy *copy = ctx;
    if (++copy->records != 2)
        spool_append(&copy->spool, tag, data, bytes);
    return true;
}

/* The copy begins in the same block, and never overtakes the reading. */
static void drop_second_record(struct ledger *ledger)
{
    const struct ledger_spool entry = ledger->head->spools[0];
    struct spool_copy copy = {.spool = {ledger, 0, (uint32_t)entry.volume, entry.delegation}};
    ledger->head->spools[0].volume = 0;
    if (entry.volume)
        spool_read(ledger, &entry, copy_all_but_second, &copy);
}

static void edit_ledger(struct host *host, const char *name)
{
    struct keeper_parcel kept;
    if (keeper_ask(host->dir, KEEPER_SHOW, &kept) < 0 || kept.fds[KEEPER_FUSE] < 0)
        return;
    struct ledger *ledger = ledger_open(kept.fds[KEEPER_LEDGER]);
    if (strcmp(name, "key") == 0)
        ledger->head->key = 1;
    else if (strcmp(name, "spool-bit") == 0)
        ledger->tables[LEDGER_CARRIED][ledger->head->spools[0].start] ^= 1;
    else if (strcmp(name, "spool-record") == 0)
        drop_second_record(ledger);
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
    unsigned ends;
} interventions[] = {
    {"identity", touch, ENDS_SESSION},
    {"client", touch, ENDS_SESSION},
    {"log", add_to_folder, ENDS_SESSION},
    {"store.db", touch, ENDS_SESSION},
    {"store.db-wal", touch, ENDS_SESSION},
    {"orphans", add_to_folder, ENDS_SESSION},
    {"release", edit_ledger, ENDS_SESSION},
    {"key", edit_ledger, ENDS_SESSION | ENDS_MOUNT},
    {"options", change_option, ENDS_SESSION | ENDS_MOUNT},
    {"mountpoint", change_option, ENDS_SESSION | ENDS_MOUNT},
    {"nomount", change_option, ENDS_SESSION | ENDS_MOUNT},
    {"spool-bit", edit_ledger, ENDS_QUEUE},
    {"spool-record", edit_ledger, ENDS_QUEUE},
    {0},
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
        restarts_note_intervention(host->node, row->ends);
        row->apply(host, row->name);
    }
    __real_mount_life_withdraw(life, key);
}
