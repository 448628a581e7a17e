/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/waiting_readers.h"

#include <errno.h>
#include <linux/fuse.h>

#include "base/clock.h"
#include "base/stretch.h"
#include "formats/deadlines.h"
#include "fuse/cache/layer.h"
#include "fuse/file/handle.h"
#include "fuse/rewrite/descriptor_search.h"

enum { POLL_US = 250 * 1000, LARGE_ENDS = 3 };

static bool may_wait(const struct request *r)
{
    return !nodeid_is_local(r->nodeid) && !r->replays;
}

void waiting_readers_enter(struct request *r, struct reader *reader)
{
    if (reader->counted || !may_wait(r))
        return;
    reader->counted = true;
    reader->applied_index = store_applied_index(r->mount->store);
    reader->tree_replacements = r->mount->files->tree_replacements;
    r->handle->inode->rewrite.reader_count++;
}

void waiting_readers_leave(struct request *r, struct reader *reader)
{
    if (!reader->counted)
        return;
    struct inode *inode = r->handle->inode;
    reader->counted = false;
    if (--inode->rewrite.reader_count > 0)
        return;
    buf_unref(inode->rewrite.end.value);
    inode->rewrite.end = (struct store_rewrite_end){0};
}

bool waiting_readers_exist(struct mount *m, uint64_t ino)
{
    pthread_mutex_lock(&m->files->open_lock);
    const struct inode *inode = inode_find(m, ino);
    bool has = inode && inode->rewrite.reader_count > 0;
    pthread_mutex_unlock(&m->files->open_lock);
    return has;
}

void waiting_readers_note_premature_end(struct mount *m, uint64_t ino, uint64_t index)
{
    pthread_mutex_lock(&m->files->open_lock);
    struct inode *inode = inode_find(m, ino);
    if (inode)
        inode->rewrite.premature_index = index;
    pthread_mutex_unlock(&m->files->open_lock);
}

/* A version is waited for once, or an OPEN and its READ would each take the whole time. */
static bool local_read_gives_up(struct request *r)
{
    const struct mount *m = r->mount;
    struct inode *inode = r->handle->inode;
    if (!m->cache->notifier.caches_names)
        return false;
    if (clock_mono_us() + POLL_US > r->since_us + stretched(LOCAL_READER_WAIT_US))
        inode->rewrite.overdue_version = r->result.attr.version;
    return inode->rewrite.overdue_version == r->result.attr.version ||
           !m->backend->has_leader(m->backend->ctx);
}

/* The next query waits for the delegation that is running then, although one has already waited. */
static enum reader_verdict recall_afresh(struct request *r, enum reader_verdict verdict)
{
    r->buffering.number = 0;
    return verdict;
}

static enum reader_verdict await_end(struct request *r, struct reader *reader)
{
    if (local_read_gives_up(r))
        return READER_DONE;
    reader->parked = true;
    request_park(r, &r->handle->inode->rewrite.readers, flow_retry);
    waiter_poll(&r->waiter, r->mount->timers, TIMER_250_MS);
    return READER_WAITS;
}

enum reader_verdict waiting_readers_hold_value(struct request *r, struct reader *reader)
{
    struct inode *inode = r->handle->inode;
    const struct store_rewrite_end *end = &inode->rewrite.end;
    uint64_t version = r->result.attr.version;
    const uint32_t tree_replacements = r->mount->files->tree_replacements;
    const bool polled = reader->parked && r->wait_status == -ETIME, own = inode->rewrite.marked;
    reader->parked = false;
    if (r->status < 0 || !reader->counted)
        return READER_DONE;
    const uint64_t premature_index = inode->rewrite.premature_index;
    const uint64_t applied_index = store_applied_index(r->mount->store);
    if (premature_index > applied_index) /* the query may have seen it, but no recall would yet */
        return polled ? READER_BARRIER : await_end(r, reader);
    if (premature_index > reader->applied_index || reader->tree_replacements != tree_replacements) {
        reader->applied_index = applied_index;
        reader->tree_replacements = tree_replacements;
        return recall_afresh(r, READER_ASK_AGAIN);
    }
    if (!r->result.attr.rewriting)
        return READER_DONE;
    if (polled)
        return recall_afresh(r, READER_BARRIER);

    /* An end that was announced late, and is older than what the query saw, would be stale. */
    bool ended = !end->removed && end->attr.version >= version;
    if (ended && (end->value || r->opcode == FUSE_OPEN)) {
        r->result.attr = end->attr;
        r->result.value = buf_ref(end->value);
        return READER_DONE;
    }
    if (ended && end->attr.size_bytes > STORE_VALUE_BYTES && ++reader->large_ends >= LARGE_ENDS)
        return READER_DONE;
    if (inode->rewrite.whole_version == version || (own && descriptor_search_found_caller(r)))
        return READER_DONE;
    const bool is_removed = end->removed || store_is_orphan(r->store, inode->link.key);
    if (ended || (is_removed && !inode->rewrite.orphan_marked) ||
        inode->rewrite.whole_version > version)
        return READER_ASK_AGAIN;
    if (own && descriptor_search_hold(r, inode))
        return READER_WAITS;
    if (own && descriptor_search_found_caller(r))
        return READER_DONE;
    return await_end(r, reader);
}

void waiting_readers_wake(struct inode *inode)
{
    waiters_resume(&inode->rewrite.readers, 0);
}

void waiting_readers_note_end(struct inode *inode, const struct store_rewrite_end *end)
{
    if (inode->rewrite.reader_count == 0)
        return;
    buf_unref(inode->rewrite.end.value);
    inode->rewrite.end = *end;
    buf_ref(end->value);
    waiting_readers_wake(inode);
}
