/* SPDX-License-Identifier: MIT */
#include "fuse/lock/mappings.h"

#include "fuse/file/handle.h"

/* ---- Releasing ---- */

static void on_written_back(void *ctx)
{
    struct mount *m = ctx;
    m->writebacks--;
}

/* The kernel writes dirty pages back before it invalidates them. An alias has pages of its own. */
static void write_back(const struct inode *inode)
{
    struct mount *m = inode->mount;
    uint64_t last = 0;
    list_for_each_entry (const struct handle, h, &inode->handles, of_inode) {
        if ((h->flags & O_ACCMODE) != O_RDWR || h->nodeid == last)
            continue;
        last = h->nodeid;
        m->writebacks++;
        notify_drop_pages(m, h->nodeid, on_written_back, m);
    }
}

/* What an earlier release has begun may include this caller's pages, so it waits for that too. */
void mappings_write_back(struct request *r, request_fn *then)
{
    struct mount *m = r->mount;
    if (nodeid_is_own(r->nodeid)) {
        then(r);
        return;
    }
    for (struct list_link *link; (link = list_pop_front(&m->newly_paged));) {
        const struct inode *inode = list_entry(link, struct inode, of_paged);
        if (!inode->shared_memory)
            write_back(inode);
    }
    if (m->writebacks)
        notify_drain(r, then);
    else
        then(r);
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
