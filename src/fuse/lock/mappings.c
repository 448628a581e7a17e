/* SPDX-License-Identifier: MIT */
#include "fuse/lock/mappings.h"

#include <errno.h>
#include <string.h>

#include "fuse/caller/caller.h"
#include "fuse/file/handle.h"

/* ---- Releasing ---- */

static void add_mapped(struct request *r, uint64_t ino)
{
    struct array *inos = &r->mapped.inos;
    if (inos->bytes == 0 || memcmp(inos->data + inos->bytes - sizeof(ino), &ino, sizeof(ino)) != 0)
        array_append(inos, &ino, sizeof(ino));
}

/* If /proc does not tell which files the caller has mapped for writing, the locked one counts. */
static int find_mapped(struct request *r)
{
    struct file_mapping *all;
    if (!r->may_wait)
        return -EAGAIN;
    int count = caller_list_mappings(r->caller, &all);
    if (count < 0)
        add_mapped(r, r->nodeid);
    for (int i = 0; i < count; i++)
        if (all[i].writes && (!r->mount->device || all[i].device == r->mount->device))
            add_mapped(r, all[i].ino);
    memory_free(all);
    return 0;
}

/* The kernel writes dirty pages back before it invalidates them, and waits for that. */
static void write_back_next(struct request *r)
{
    struct array *inos = &r->mapped.inos;
    while (inos->bytes) {
        uint64_t ino;
        inos->bytes -= sizeof(ino);
        memcpy(&ino, inos->data + inos->bytes, sizeof(ino));
        const struct inode *inode = inode_find(r->mount, ino);
        if (inode && inode->paged && !inode->shared_memory) {
            notify_drop_pages(r, ino, write_back_next);
            return;
        }
    }
    r->mapped.again(r);
}

bool mappings_hold_release(struct request *r, request_fn *again)
{
    if (r->mapped.again || r->mount->paged_inodes == 0 || nodeid_is_own(r->nodeid))
        return false;
    r->mapped.again = again;
    request_ask(r, find_mapped, write_back_next);
    return true;
}

/* ---- Acquiring ---- */

static void on_refreshed(struct request *r)
{
    r->handle->inode->locked_version = r->attr.version;
    r->mapped.again(r);
}

void mappings_refresh(struct request *r, const struct store_attr *attr, request_fn *then)
{
    struct mount *m = r->mount;
    const struct inode *inode = r->handle->inode;
    bool caches_names = m->notifier.caches_names;
    if ((inode->paged || caches_names) && attr->ino && attr->version != inode->locked_version) {
        r->attr = *attr;
        r->mapped.again = then;
        notify_drop_pages(r, r->nodeid, on_refreshed);
    } else if (m->paged_inodes || caches_names) {
        notify_drain(r, then);
    } else {
        then(r);
    }
}
