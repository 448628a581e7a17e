/* SPDX-License-Identifier: MIT */
/* leftovers.c - at rest, no node keeps anything of the files that were closed. */
#include "cluster/cluster.h"
#include "fuse/file/layer.h"
#include "fuse/mount_state.h"
#include "fuse/rewrite/layer.h"
#include "oracle/delays.h"
#include "oracle/holders.h"
#include "oracle/topics.h"
#include "schedule/outcome.h"
#include "store/store.h"

static const char *leftover_of(const struct mount *m)
{
    const struct file_layer *files = m->files;
    if (files->inodes.count && list_is_empty(&m->rewrites->endings.failed))
        return "an inode";
    if (!list_is_empty(&m->rewrites->pending))
        return "a deferred change";
    if (files->pins.bytes || files->pins.map.count)
        return "a pin";
    if (m->rewrites->rewrite_copy_bytes)
        return "a copy of a value";
    if (files->listings.count)
        return "a listing";
    if (files->changing || files->pause.in_flight || files->pause.is_on)
        return "a count of running changes";
    return NULL;
}

static void count_stream(void *count, uint64_t ino)
{
    (void)ino;
    ++*(int *)count;
}

/* After a fault, the leader may still have to end these. */
static void judge_store(struct store *store)
{
    struct store_claim claim;
    int streams = 0;
    if (!delays_are_ordinary(0, UINT64_MAX))
        return;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (holder_has_left_claim(call))
            return;
    if (store_find_overdue(store, store_applied_index(store), &claim, 1) > 0)
        fail("at rest, a rewrite has not ended");
    if (store_list_streams(store, 0, count_stream, &streams) < 0 || streams)
        fail("at rest, the close of a rewrite has not been reported");
}

static void judge(void)
{
    for (int node = 0; node < NODES; node++) {
        const char *leftover = leftover_of(cluster_mount(node));
        if (leftover)
            fail("at rest, n%d still has %s", node + 1, leftover);
    }
    judge_store(cluster_store(0));
}

const struct topic leftovers_topic = {.judge = judge};
