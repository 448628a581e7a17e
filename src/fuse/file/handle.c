/* SPDX-License-Identifier: MIT */
#include "fuse/file/handle.h"

#include <assert.h>

#include "base/memory.h"

/* A file without a name is to be removed. */
struct discard {
    struct backend_change change;
    struct mount *mount;
};

static void on_discarded(struct backend_change *change, int status,
                         const struct store_result *result)
{
    (void)status; /* what is left over goes with this node's session */
    (void)result;
    struct discard *d = map_entry(change, struct discard, change);
    struct mount *m = d->mount;
    memory_free(d);
    mount_ran(m);
}

/* A file without a name goes, unless it has got one. */
static void discard(struct mount *m, uint64_t ino)
{
    const struct command command = {.op = COMMAND_DISCARD, .ino = ino};
    if (!m->channel.open)
        return; /* so does this node's session */
    struct discard *d = memory_zalloc(sizeof(*d));
    d->mount = m;
    d->change = (struct backend_change){.command = command_encode(&command), .done = on_discarded};
    m->running++;
    m->backend->change(m->backend->ctx, &d->change);
}

static void attach(struct handle *handle, uint64_t ino)
{
    handle->inode = inode_get(handle->mount, ino);
    handle->inode->opens++;
    LIST_INSERT_HEAD(&handle->inode->handles, handle, of_inode);
}

static void detach(struct handle *handle)
{
    struct inode *inode = handle->inode;
    LIST_REMOVE(handle, of_inode);
    if (--inode->opens == 0 && inode->is_tmpfile) {
        inode->is_tmpfile = false;
        discard(inode->mount, inode->link.key);
    }
    inode_put(inode);
}

struct handle *handle_open(struct mount *m, uint64_t nodeid, int flags, pid_t opener)
{
    struct handle *handle = memory_zalloc(sizeof(*handle));
    handle->mount = m;
    handle->nodeid = nodeid;
    handle->flags = flags;
    handle->opener = opener;
    attach(handle, nodeid_is_in_snapshot(nodeid) ? nodeid : inode_resolve(m, nodeid));
    handle->next = m->handles;
    if (m->handles)
        m->handles->prev = handle;
    m->handles = handle;
    return handle;
}

void handle_close(struct handle *handle)
{
    struct mount *m = handle->mount;
    assert(!handle->deferred && !handle->rewriter.has_turn);
    pins_drop(&m->pins, &handle->view);
    detach(handle);
    if (handle->next)
        handle->next->prev = handle->prev;
    *(handle->prev ? &handle->prev->next : &m->handles) = handle->next;
    memory_free(handle);
}

void handle_move(struct handle *handle, uint64_t ino)
{
    if (handle->opened)
        inode_add_alias(handle->mount, handle->nodeid, ino);
    else
        handle->nodeid = ino;
    detach(handle);
    attach(handle, ino);
}

static bool sees_change(struct process *reader, struct process *writer, bool rewrite)
{
    return rewrite ? writer->thread && reader->thread == writer->thread
                   : process_is_same(reader, writer);
}

void handle_note_change(struct mount *m, uint64_t ino, struct process process, bool rewrite)
{
    const struct inode *inode = inode_find(m, ino);
    for (struct handle *h = inode ? LIST_FIRST(&inode->handles) : NULL; h;
         h = LIST_NEXT(h, of_inode))
        if (h->view.active && sees_change(&h->view.reader, &process, rewrite))
            pins_drop(&m->pins, &h->view);
}

void handle_note_transaction(struct mount *m, uint64_t index, pid_t thread)
{
    struct view *next;
    for (struct view *view = LIST_FIRST(&m->pins.views); view; view = next) {
        next = LIST_NEXT(view, link);
        if (map_entry(view, struct handle, view)->inode->emptied_version == index &&
            view->version < index &&
            sees_change(&view->reader, &(struct process){.thread = thread}, true))
            pins_drop(&m->pins, view);
    }
}
