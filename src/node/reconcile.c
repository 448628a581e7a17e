/* SPDX-License-Identifier: MIT */
#include "node/reconcile.h"

#include <stdio.h>

#include "base/report.h"
#include "store/snapshot/install.h"
#include "store/snapshot/snapshot_source.h"

enum { PATH_BYTES = 4096 };

static void look(struct reconcile *s, struct raft_driver_start *start)
{
    buf_unref(start->config);
    start->applied_index = store_applied_index(s->store);
    start->applied_term = store_applied_term(s->store);
    start->config_status = store_config(s->store, &start->config, &start->config_index);
    start->level = store_level(s->store);
}

static int catch_up(void *ctx, uint64_t base_index, struct raft_driver_start *start)
{
    struct reconcile *s = ctx;
    char dir[PATH_BYTES], path[2 * PATH_BYTES];
    struct snapshot_source *source;
    uint64_t index, term;
    snprintf(dir, sizeof(dir), "%s/snapshots", s->dir);
    int status = snapshot_source_open(&source, dir, 0, base_index);
    if (status < 0)
        return status;
    snprintf(path, sizeof(path), "%s/%s", dir, snapshot_source_info(source)->name);
    snapshot_source_close(source);
    report_warn("store.db ends before the log's first entry: replacing it with %s", path);
    status = store_install(s->store, path, &index, &term);
    if (status == 0)
        look(s, start);
    return status;
}

static int sync_store(void *ctx)
{
    struct reconcile *s = ctx;
    return store_sync(s->store);
}

void reconcile_init(struct reconcile *s, struct store *store, const char *dir)
{
    *s = (struct reconcile){.store = store, .dir = dir};
    snprintf(s->log_dir, sizeof(s->log_dir), "%s/log", dir);
    s->start = (struct raft_driver_start){
        .log_dir = s->log_dir, .ctx = s, .catch_up = catch_up, .sync = sync_store};
    look(s, &s->start);
}

void reconcile_close(struct reconcile *s)
{
    buf_unref(s->start.config);
}
