/* SPDX-License-Identifier: MIT */
#include "fuse/file/readers.h"

#include <errno.h>
#include <linux/fuse.h>

#include "fuse/file/handle.h"
#include "fuse/file/holder.h"

static bool may_wait(const struct request *r)
{
    return !nodeid_is_local(r->nodeid) && !r->mount->notifier.caches_names && !r->replays;
}

void readers_enter(struct request *r)
{
    if (r->reader.counted || !may_wait(r))
        return;
    r->reader.counted = true;
    r->handle->inode->reader_count++;
}

void readers_leave(struct request *r)
{
    if (!r->reader.counted)
        return;
    struct inode *inode = r->handle->inode;
    r->reader.counted = false;
    if (--inode->reader_count > 0)
        return;
    buf_unref(inode->end.value);
    inode->end = (struct store_rewrite_end){0};
}

bool mount_has_readers(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->open_lock);
    const struct inode *inode = inode_find(m, ino);
    bool has = inode && inode->reader_count > 0;
    pthread_mutex_unlock(&m->open_lock);
    return has;
}

static void check(struct request *r);

/* The barrier fails if there is no quorum, without which no end will come. */
static void on_woken(struct request *r)
{
    if (r->wait_status == -ETIME)
        request_look(r, r->reader.again);
    else
        check(r);
}

static void check(struct request *r)
{
    struct inode *inode = r->handle->inode;
    const struct store_rewrite_end *end = &inode->end;
    /* An end that was announced late, and is older than what the query saw, would be stale. */
    bool ended = !end->removed && end->attr.version >= r->attr.version;
    bool own = inode->marked;
    r->status = 0;
    if (ended && (end->value || r->opcode == FUSE_OPEN)) {
        r->attr = end->attr;
        r->value = buf_ref(end->value);
        r->reader.then(r);
    } else if (inode->whole_version == r->attr.version || (own && r->holder == HOLDER_YES)) {
        r->reader.then(r);
    } else if (ended || (end->removed && !inode->orphan_marked) ||
               inode->whole_version > r->attr.version) {
        r->reader.again(r);
    } else if (!own || r->holder != HOLDER_UNKNOWN) {
        request_park(r, &inode->readers, on_woken);
        waiter_poll(&r->waiter, &r->mount->timers, TIMER_250_MS);
    } else if (!holder_ask(r, inode, check)) {
        check(r);
    }
}

void readers_await(struct request *r, request_fn *again, request_fn *then)
{
    if (r->status < 0 || !r->attr.rewriting || !r->reader.counted) {
        then(r);
        return;
    }
    r->reader.again = again;
    r->reader.then = then;
    check(r);
}

void readers_wake(struct inode *inode)
{
    waiters_resume(&inode->readers, 0);
}

void readers_note_end(struct inode *inode, const struct store_rewrite_end *end)
{
    if (inode->reader_count == 0)
        return;
    buf_unref(inode->end.value);
    inode->end = *end;
    buf_ref(end->value);
    readers_wake(inode);
}
