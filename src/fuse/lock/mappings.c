/* SPDX-License-Identifier: MIT */
#include "fuse/lock/mappings.h"

#include <string.h>

#include "base/array.h"
#include "base/memory.h"
#include "fuse/caller/caller.h"
#include "fuse/file/handle.h"

/* ---- Releasing ---- */

struct writeback {
    uv_work_t work;
    struct request *request;
    struct array inos; /* still to be written back */
};

static void add_mapped(struct array *inos, uint64_t ino)
{
    if (inos->bytes == 0 || memcmp(inos->data + inos->bytes - sizeof(ino), &ino, sizeof(ino)) != 0)
        array_append(inos, &ino, sizeof(ino));
}

/* If /proc does not tell which files the caller has mapped for writing, the locked one counts. */
static void find_mapped(uv_work_t *work)
{
    struct writeback *w = work->data;
    const struct request *r = w->request;
    struct file_mapping *all;
    int count = caller_list_mappings(r->caller, &all);
    if (count < 0)
        add_mapped(&w->inos, r->nodeid);
    for (int i = 0; i < count; i++)
        if (all[i].writes && (!r->mount->device || all[i].device == r->mount->device))
            add_mapped(&w->inos, all[i].ino);
    memory_free(all);
}

/* The kernel writes dirty pages back before it invalidates them, and waits for that. */
static void write_back_next(void *ctx)
{
    struct writeback *w = ctx;
    struct request *r = w->request;
    while (w->inos.bytes) {
        uint64_t ino;
        w->inos.bytes -= sizeof(ino);
        memcpy(&ino, w->inos.data + w->inos.bytes, sizeof(ino));
        const struct inode *inode = inode_find(r->mount, ino);
        if (inode && inode->paged && !inode->shared_memory) {
            notify_drop_pages(r->mount, ino, write_back_next, w);
            return;
        }
    }
    array_free(&w->inos);
    memory_free(w);
    r->then(r);
}

static void on_found(uv_work_t *work, int status)
{
    (void)status;
    write_back_next(work->data);
}

void mappings_write_back(struct request *r, request_fn *then)
{
    if (r->mount->paged_inodes == 0 || nodeid_is_own(r->nodeid)) {
        then(r);
        return;
    }
    struct writeback *w = memory_alloc(sizeof(*w));
    *w = (struct writeback){.work.data = w, .request = r};
    r->then = then;
    uv_queue_work(r->mount->loop, &w->work, find_mapped, on_found);
}

/* ---- Acquiring ---- */

static void on_refreshed(void *ctx)
{
    struct request *r = ctx;
    r->handle->inode->locked_version = r->result.attr.version;
    r->then(r);
}

void mappings_refresh(struct request *r, const struct store_attr *attr, request_fn *then)
{
    struct mount *m = r->mount;
    const struct inode *inode = r->handle->inode;
    bool caches_names = m->notifier.caches_names;
    if ((inode->paged || caches_names) && attr->ino && attr->version != inode->locked_version) {
        r->result.attr = *attr;
        r->then = then;
        notify_drop_pages(m, r->nodeid, on_refreshed, r);
    } else if (m->paged_inodes || caches_names) {
        notify_drain(r, then);
    } else {
        then(r);
    }
}
