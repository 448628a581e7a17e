/* SPDX-License-Identifier: MIT */
#include "feed/sessions.h"

enum { FIELDS_BYTES = 160, HIGHEST_ERRNO = 511 };

/* The kernel takes no other error in a reply. */
static int get_status(struct bytes_reader *r)
{
    uint16_t error = bytes_get_u16(r);
    r->bad = r->bad || error > HIGHEST_ERRNO;
    return -(int)error;
}

void feed_put_session(struct array *out, const struct feed_session *session)
{
    uint8_t body[FIELDS_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, session->session);
    bytes_put_u64(&w, session->boot);
    bytes_put_u32(&w, session->lock_lease_ms);
    feed_put_fields(out, FEED_SESSION, &w, NULL);
}

bool feed_get_session(struct bytes_reader *r, struct feed_session *session)
{
    session->session = bytes_get_u64(r);
    session->boot = bytes_get_u64(r);
    session->lock_lease_ms = bytes_get_u32(r);
    return !r->bad && session->session < (uint64_t)1 << 30;
}

void feed_put_declined(struct array *out, const struct feed_declined *declined)
{
    uint8_t body[FIELDS_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u32(&w, declined->seq);
    bytes_put_u8(&w, declined->full);
    feed_put_fields(out, FEED_DECLINED, &w, NULL);
}

bool feed_get_declined(struct bytes_reader *r, struct feed_declined *declined)
{
    declined->seq = bytes_get_u32(r);
    declined->full = bytes_get_bool(r);
    return !r->bad;
}

/* ---- Results ---- */

enum { MARK_BIT = 1 << 0, PARTS_BIT = 1 << 1 };

static void put_attr(struct bytes_writer *w, const struct store_attr *a, bool tells_parts)
{
    bytes_put_u64(w, a->ino);
    bytes_put_u32(w, a->mode);
    bytes_put_u32(w, a->uid);
    bytes_put_u32(w, a->gid);
    bytes_put_u32(w, a->nlink);
    bytes_put_u64(w, a->size_bytes);
    bytes_put_u64(w, (uint64_t)a->atime_ns);
    bytes_put_u64(w, (uint64_t)a->mtime_ns);
    bytes_put_u64(w, (uint64_t)a->ctime_ns);
    bytes_put_u64(w, a->version);
    bytes_put_u64(w, a->blocks);
    bytes_put_u32(w, a->rdev);
    bytes_put_u8(w, a->has_xattrs);
    bytes_put_u8(w, (a->rewriting ? MARK_BIT : 0) | (tells_parts && a->has_parts ? PARTS_BIT : 0));
    bytes_put_u16(w, a->ordinal);
}

static void get_attr(struct bytes_reader *r, struct store_attr *a)
{
    a->ino = bytes_get_u64(r);
    a->mode = bytes_get_u32(r);
    a->uid = bytes_get_u32(r);
    a->gid = bytes_get_u32(r);
    a->nlink = bytes_get_u32(r);
    a->size_bytes = bytes_get_u64(r);
    a->atime_ns = (int64_t)bytes_get_u64(r);
    a->mtime_ns = (int64_t)bytes_get_u64(r);
    a->ctime_ns = (int64_t)bytes_get_u64(r);
    a->version = bytes_get_u64(r);
    a->blocks = bytes_get_u64(r);
    a->rdev = bytes_get_u32(r);
    a->has_xattrs = bytes_get_u8(r);
    const uint8_t bits = bytes_get_u8(r);
    a->rewriting = (bits & MARK_BIT) != 0;
    a->has_parts = (bits & PARTS_BIT) != 0;
    a->ordinal = bytes_get_u16(r);
}

void feed_put_result(struct array *out, const struct store_result *result)
{
    uint8_t body[FIELDS_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, result->seq);
    bytes_put_u16(&w, (uint16_t)-result->status);
    /* Clients of 0.9.0 would take the bit for the mark, but never get this status. */
    put_attr(&w, &result->attr, result->status == STORE_CHANGED);
    bytes_put_u64(&w, result->offset);
    bytes_put_u8(&w, result->replayed);
    bytes_put_u64(&w, result->unlocked);
    bytes_put_u8(&w, result->output != NULL);
    bytes_put_u32(&w, result->output ? result->output->bytes : 0);
    feed_put_fields(out, FEED_RESULT, &w, result->output);
}

bool feed_get_result(struct bytes_reader *r, struct store_result *result)
{
    *result = (struct store_result){.seq = bytes_get_u64(r)};
    result->status = get_status(r);
    get_attr(r, &result->attr);
    result->offset = bytes_get_u64(r);
    result->replayed = bytes_get_bool(r);
    result->unlocked = bytes_get_u64(r);
    bool has_output = bytes_get_bool(r);
    uint32_t bytes = bytes_get_u32(r);
    const uint8_t *output = bytes_take(r, bytes);
    if (output && has_output)
        result->output = buf_copy(output, bytes);
    return !r->bad;
}

/* ---- Locks ---- */

void feed_put_lock_news(struct array *out, const struct feed_lock_news *news)
{
    uint8_t body[FIELDS_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, news->turns.ino);
    bytes_put_u64(&w, news->turns.first);
    bytes_put_u64(&w, news->turns.last);
    bytes_put_u64(&w, news->ended_lease);
    feed_put_fields(out, FEED_LOCK_NEWS, &w, NULL);
}

bool feed_get_lock_news(struct bytes_reader *r, struct feed_lock_news *news)
{
    news->turns.ino = bytes_get_u64(r);
    news->turns.first = bytes_get_u64(r);
    news->turns.last = bytes_get_u64(r);
    news->ended_lease = bytes_get_u64(r);
    return !r->bad;
}

void feed_put_lock_query(struct array *out, enum feed_type type, uint64_t token,
                         const struct buf *lock)
{
    uint8_t body[FIELDS_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, token);
    feed_put_fields(out, type, &w, lock);
}

void feed_put_lock_found(struct array *out, const struct feed_lock_found *found)
{
    uint8_t body[FIELDS_BYTES];
    struct bytes_writer w = bytes_writer(body, sizeof(body));
    bytes_put_u64(&w, found->token);
    bytes_put_u16(&w, (uint16_t)-found->status);
    bytes_put_u64(&w, found->lock.session);
    bytes_put_u64(&w, found->lock.first);
    bytes_put_u64(&w, found->lock.last);
    bytes_put_u8(&w, found->lock.exclusive);
    bytes_put_u32(&w, found->lock.pid);
    feed_put_fields(out, FEED_LOCK_FOUND, &w, NULL);
}

bool feed_get_lock_found(struct bytes_reader *r, struct feed_lock_found *found)
{
    found->token = bytes_get_u64(r);
    found->status = get_status(r);
    found->lock.session = bytes_get_u64(r);
    found->lock.first = bytes_get_u64(r);
    found->lock.last = bytes_get_u64(r);
    found->lock.exclusive = bytes_get_bool(r);
    found->lock.pid = bytes_get_u32(r);
    return !r->bad;
}
