/* SPDX-License-Identifier: MIT */
#include "node/repair/verdict.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/report.h"
#include "disk/file.h"
#include "node/node_state.h"

int verdict_load(struct verdict *v, struct node *n)
{
    char path[NODE_PATH_BYTES];
    struct verdict_record record;
    v->node = n;
    node_path(n, "diverged", path);
    ssize_t bytes = file_load(path, &record, sizeof(record));
    int status = bytes < 0 && bytes != -ENOENT ? (int)bytes : 0;
    if (status < 0)
        snprintf(n->why, NODE_WHY_BYTES, "%s cannot be read: %s; check this node's disk", path,
                 strerror(-status));
    if (bytes != sizeof(record) || record.incarnation != n->dir.identity.id ||
        record.cluster != n->dir.identity.cluster || record.count > RAFT_MAX_MEMBERS)
        return status;
    struct majority *majority = &v->majority;
    *majority = (struct majority){.count = (uint32_t)record.count, .index = record.index};
    memcpy(majority->ids, record.ids, sizeof(majority->ids));
    v->record = record;
    return 0;
}

static int write_record(const char *path, const struct verdict_record *record)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int status = file_write_all(fd, record, sizeof(*record));
    if (status == 0)
        file_sync(fd, path);
    close(fd);
    return status;
}

static void update_file(uv_work_t *work)
{
    char path[NODE_PATH_BYTES];
    struct verdict *v = work->data;
    const struct node *n = v->node;
    node_path(n, "diverged", path);
    if (v->record.count)
        v->status = write_record(path, &v->record);
    else
        v->status = unlink(path) < 0 && errno != ENOENT ? -errno : 0;
    if (v->status == 0)
        v->status = file_sync_dir(n->dir.path);
}

static void on_updated(uv_work_t *work, int status)
{
    (void)status;
    struct verdict *v = work->data;
    const struct node *n = v->node;
    assert(v->writing);
    v->writing = false;
    if (v->record.count)
        report_error("%s/store.db has diverged: a majority of the voters has another fingerprint "
                     "at entry %ju. This node stops serving until it is repaired",
                     n->dir.path, (uintmax_t)v->record.index);
    if (v->status < 0)
        report_warn("cannot update %s/diverged: %s", n->dir.path, strerror(-v->status));
    verdict_save(v);
}

void verdict_save(struct verdict *v)
{
    struct node *n = v->node;
    const struct majority *majority = &v->majority;
    if (v->writing || (v->record.count == majority->count && v->record.index == majority->index))
        return;
    v->record = (struct verdict_record){.incarnation = n->dir.identity.id,
                                        .cluster = n->dir.identity.cluster,
                                        .index = majority->index,
                                        .count = majority->count};
    memcpy(v->record.ids, majority->ids, sizeof(majority->ids));
    v->writing = true;
    v->work.data = v;
    uv_queue_work(&n->loop, &v->work, update_file, on_updated);
}
