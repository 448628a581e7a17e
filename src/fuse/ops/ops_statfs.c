/* SPDX-License-Identifier: MIT */
/* ops_statfs.c - STATFS: the totals of the tree, or the quotas of a volume. It needs no barrier. */
#include <errno.h>
#include <string.h>

#include "base/number.h"
#include "disk/keep_free.h"
#include "fuse/file/inode.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/request/request.h"
#include "store/volumes.h"

enum { BLOCK_BYTES = 4096 };

enum statfs_step { STATFS_QUERY, STATFS_REPLY };

static const char *const statfs_steps[] = {[STATFS_QUERY] = "query", [STATFS_REPLY] = "reply"};

/* Outside volumes there is no quota: what is free is what a majority's disks have room for. */
static struct statvfs whole_tree(struct mount *m)
{
    struct store_totals totals;
    store_totals(m->store, &totals);
    fsblkcnt_t used = (store_stored_bytes(m->store) + BLOCK_BYTES - 1) / BLOCK_BYTES;
    fsblkcnt_t free_blocks = m->backend->free_bytes(m->backend->ctx) / BLOCK_BYTES;
    return (struct statvfs){.f_bsize = BLOCK_BYTES,
                            .f_frsize = BLOCK_BYTES,
                            .f_blocks = used + free_blocks,
                            .f_bfree = free_blocks,
                            .f_bavail = free_blocks,
                            .f_files = totals.inodes + UINT32_MAX,
                            .f_ffree = UINT32_MAX,
                            .f_favail = UINT32_MAX,
                            .f_namemax = COMMAND_NAME_BYTES};
}

/* What is available may be less than what is free: the disks count too, if they are known. */
static void show_quotas(struct statvfs *statvfs, const struct store_volume *v, bool knows_disks)
{
    fsblkcnt_t used = (v->bytes + BLOCK_BYTES - 1) / BLOCK_BYTES;
    statvfs->f_blocks = (v->quota_bytes + BLOCK_BYTES - 1) / BLOCK_BYTES;
    statvfs->f_bfree = statvfs->f_blocks > used ? statvfs->f_blocks - used : 0;
    if (!knows_disks || statvfs->f_bavail > statvfs->f_bfree)
        statvfs->f_bavail = statvfs->f_bfree;
    statvfs->f_bavail = min_of(statvfs->f_bavail, keep_free_writable() / BLOCK_BYTES);
    statvfs->f_files = v->quota_files;
    statvfs->f_ffree = v->quota_files > v->files ? v->quota_files - v->files : 0;
    statvfs->f_favail = statvfs->f_ffree;
}

static int volume_query(const struct request *r, struct query_result *result)
{
    struct store_volume volume;
    int status = store_volume_of(r->store, r->ino, &volume);
    if (status == 0)
        result->value = buf_copy(&volume, sizeof(volume));
    return status == -ENOENT ? 0 : status;
}

static void reply_statfs(struct request *r)
{
    struct store_volume volume;
    struct statvfs statvfs = whole_tree(r->mount);
    if (r->result.value) {
        memcpy(&volume, r->result.value->data, sizeof(volume));
        show_quotas(&statvfs, &volume, !r->mount->backend->is_client);
    }
    request_reply_statfs(r, &statvfs);
}

static int run_statfs(struct request *r, int step)
{
    switch ((enum statfs_step)step) {
    case STATFS_QUERY:
        request_ask(r, volume_query, flow_resume);
        return FLOW_WAITS;
    case STATFS_REPLY:
        break;
    }
    reply_statfs(r);
    return FLOW_ENDED;
}

static void loop_statfs(struct request *r, int step)
{
    flow_loop(r, &r->flow, step, run_statfs);
}

static const struct flow statfs_flow = {"statfs", statfs_steps, loop_statfs};

/* A member's mount point answers without the store: that is how a live mount is recognized. */
void op_statfs(fuse_req_t req, fuse_ino_t nodeid)
{
    struct mount *m = fuse_req_userdata(req);
    if ((nodeid == STORE_ROOT_INO && !store_is_replica(m->store)) || nodeid_is_own(nodeid)) {
        const struct statvfs statvfs = whole_tree(m);
        fuse_reply_statfs(req, &statvfs);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->ino = nodeid_is_local(nodeid) ? nodeid_ino(nodeid) : inode_resolve(m, nodeid);
    flow_start(r, &statfs_flow, STATFS_QUERY);
}
