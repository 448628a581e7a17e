/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/queue.h"

#include <assert.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"

enum { LENGTH_BYTES = 4 };

/* In a record's tag, beside its maker. */
enum { BEGINS_BATCH = 1 << 30 };

void queue_init(struct queue *q)
{
    *q = (struct queue){0};
    list_init(&q->batches);
}

struct batch *queue_open_batch(const struct queue *q)
{
    struct batch *last = list_entry(list_last(&q->batches), struct batch, link);
    return last && !last->is_closed ? last : NULL;
}

bool queue_make_room(struct queue *q, size_t bytes)
{
    struct batch *open = queue_open_batch(q);
    if (open && open->records.bytes + LENGTH_BYTES + bytes > COMMAND_DATA_BYTES)
        open->is_closed = true;
    return (queue_open_batch(q) || q->count < QUEUE_BATCHES) && q->bytes + bytes <= QUEUE_BYTES;
}

void queue_close_at(struct queue *q, uint64_t seq)
{
    struct batch *open = queue_open_batch(q);
    if (open && seq > open->after)
        open->is_closed = true;
}

static size_t add_record(struct array *out, const struct command *c)
{
    struct buf *encoded = command_encode(c);
    assert(encoded); /* it was decoded from a command */
    const size_t bytes = LENGTH_BYTES + encoded->bytes;
    struct bytes_writer w = bytes_writer(array_extend(out, bytes), bytes);
    bytes_put_u32(&w, encoded->bytes);
    bytes_put(&w, encoded->data, encoded->bytes);
    buf_unref(encoded);
    return bytes;
}

bool batch_has_maker(const struct batch *batch, struct maker maker)
{
    const struct maker *makers = (const struct maker *)batch->makers.data;
    for (size_t i = 0; i < batch->makers.bytes / sizeof(*makers); i++)
        if (makers[i].process == maker.process ||
            (maker.session >= 0 && makers[i].session == maker.session))
            return true;
    return false;
}

bool batch_has_end(const struct batch *batch, uint64_t ino)
{
    const uint64_t *ended = (const uint64_t *)batch->ended.data;
    for (size_t i = 0; i < batch->ended.bytes / sizeof(*ended); i++)
        if (ended[i] == ino)
            return true;
    return false;
}

/* The spool takes one piece, so a session lies behind the batch's last record for a moment. */
static void spool_record(struct queue *q, struct batch *batch, uint32_t tag, size_t bytes,
                         const pid_t *session)
{
    const size_t end = batch->records.bytes, all_bytes = bytes + (session ? sizeof(*session) : 0);
    assert(bytes >= QUEUE_LEAST_RECORD_BYTES);
    if (session)
        array_append(&batch->records, session, sizeof(*session));
    spool_append(&q->spool, tag, batch->records.data + end - bytes, (uint32_t)all_bytes);
    batch->spooled_bytes += all_bytes;
    batch->records.bytes = end;
}

struct batch *queue_append(struct queue *q, struct command *c, struct maker maker, uint64_t number,
                           uint64_t now_us)
{
    struct batch *batch = queue_open_batch(q);
    const uint32_t tag = (uint32_t)maker.process | (batch ? 0 : BEGINS_BATCH);
    if (!batch) {
        assert(q->count < QUEUE_BATCHES);
        batch = memory_alloc(sizeof(*batch));
        *batch = (struct batch){.after = q->accepted, .number = number, .opened_us = now_us};
        list_push_back(&q->batches, &batch->link);
        q->count++;
    }
    c->seq = batch->last = ++q->accepted;
    const size_t bytes = add_record(&batch->records, c);
    q->bytes += bytes;
    const bool is_new_maker =
        maker.process && !batch_has_maker(batch, (struct maker){maker.process, -1});
    spool_record(q, batch, tag, bytes, is_new_maker ? &maker.session : NULL);
    if (is_new_maker)
        array_append(&batch->makers, &maker, sizeof(maker));
    batch->may_have_copy |= c->op != COMMAND_UNLINK && c->op != COMMAND_RMDIR;
    if (c->op == COMMAND_END_REWRITE)
        array_append(&batch->ended, &c->ino, sizeof(c->ino));
    batch->is_closed = batch->last - batch->after == COMMAND_BATCH_PARTS;
    return batch;
}

uint64_t queue_horizon_of(const struct queue *q, uint64_t seq)
{
    list_for_each_entry (const struct batch, batch, &q->batches, link)
        if (seq > batch->after && seq <= batch->last)
            return batch->number;
    return 0;
}

void queue_remove_first(struct queue *q)
{
    struct batch *batch = list_entry(list_pop_front(&q->batches), struct batch, link);
    q->count--;
    q->bytes -= batch->records.bytes;
    spool_remove(&q->spool, batch->last - batch->after, batch->spooled_bytes);
    array_free(&batch->records);
    array_free(&batch->makers);
    array_free(&batch->ended);
    array_free(&batch->edits);
    memory_free(batch);
}

/* ---- Encoding ---- */

static bool read_record(struct bytes_reader *records, struct command *c,
                        uint32_t groups[COMMAND_MAX_GROUPS])
{
    const uint32_t bytes = bytes_get_u32(records);
    const void *data = bytes_take(records, bytes);
    return data && command_decode(c, groups, data, bytes);
}

void queue_list_creations(const struct queue *q, struct array *inos)
{
    struct command c;
    uint32_t groups[COMMAND_MAX_GROUPS];
    list_for_each_entry (const struct batch, batch, &q->batches, link) {
        struct bytes_reader records = bytes_reader(batch->records.data, batch->records.bytes);
        while (read_record(&records, &c, groups))
            if (c.op == COMMAND_CREATE || c.op == COMMAND_MKNOD || c.op == COMMAND_MKDIR)
                array_append(inos, &c.ino, sizeof(c.ino));
    }
}

/* A write has no groups, so `flags`, `uid` and `gid` say all about its caller. */
static bool continues(const struct command *write, const struct command *next)
{
    return write->op == COMMAND_WRITE && next->op == COMMAND_WRITE && next->ino == write->ino &&
           next->flags == (write->flags & ~(COMMAND_TRUNCATE | COMMAND_CLAIMS)) &&
           next->offset == write->offset + write->data_bytes && next->session == write->session &&
           next->caller.uid == write->caller.uid && next->caller.gid == write->caller.gid &&
           !write->caller.group_count && !next->caller.group_count && !next->caller.capabilities;
}

/* Takes the records that continue `part` into it. Its data is then in `joined`. */
static void merge_writes(struct bytes_reader *records, struct command *part, struct array *joined)
{
    struct command next;
    uint32_t groups[COMMAND_MAX_GROUPS];
    joined->bytes = 0;
    for (struct bytes_reader ahead = *records;
         part->op == COMMAND_WRITE && read_record(&ahead, &next, groups) && continues(part, &next);
         *records = ahead) {
        if (joined->bytes == 0)
            array_append(joined, part->data, part->data_bytes);
        array_append(joined, next.data, next.data_bytes);
        part->data = joined->data;
        part->data_bytes = (uint32_t)joined->bytes;
        part->seq = next.seq;
        part->time_ns = next.time_ns;
    }
}

struct buf *batch_encode(struct batch *batch, uint32_t volume, uint64_t delegation, uint32_t mode)
{
    struct bytes_reader records = bytes_reader(batch->records.data, batch->records.bytes);
    struct array parts = {0}, joined = {0};
    struct command part;
    uint32_t groups[COMMAND_MAX_GROUPS];
    batch->is_closed = true;
    while (read_record(&records, &part, groups)) {
        merge_writes(&records, &part, &joined);
        add_record(&parts, &part);
    }
    struct buf *encoded = command_encode(&(struct command){.op = COMMAND_BATCH,
                                                           .uid = volume,
                                                           .mode = mode,
                                                           .ticket = delegation,
                                                           .offset = batch->after,
                                                           .size = batch->last,
                                                           .data = parts.data,
                                                           .data_bytes = (uint32_t)parts.bytes});
    assert(encoded);
    array_free(&parts);
    array_free(&joined);
    return encoded;
}

/* ---- Inheriting ---- */

struct heir {
    struct queue *queue;
    uint64_t number;
};

static bool inherit_record(void *ctx, uint32_t tag, const void *data, uint32_t bytes)
{
    struct heir *heir = ctx;
    struct queue *q = heir->queue;
    struct bytes_reader record = bytes_reader(data, bytes);
    struct command c;
    uint32_t groups[COMMAND_MAX_GROUPS];
    if (!read_record(&record, &c, groups) || c.seq == 0 || (q->count && c.seq != q->accepted + 1))
        return false;
    if (tag & BEGINS_BATCH)
        queue_close_at(q, q->accepted);
    if (tag & BEGINS_BATCH ? q->count == QUEUE_BATCHES : !queue_open_batch(q))
        return false;
    q->accepted = c.seq - 1;
    struct maker maker = {.process = (pid_t)(tag & ~(uint32_t)BEGINS_BATCH)};
    const void *session = bytes_take(&record, sizeof(maker.session));
    if (session)
        memcpy(&maker.session, session, sizeof(maker.session));
    else if (maker.process) /* the batch knows this maker */
        maker.session = getsid(maker.process);
    queue_append(q, &c, maker, ++heir->number, 0);
    return true;
}

bool queue_inherit(struct queue *q, const struct ledger *from, const struct ledger_spool *entry,
                   uint64_t *number)
{
    struct heir heir = {q, *number};
    assert(q->count == 0);
    const bool is_sound = spool_read(from, entry, inherit_record, &heir);
    queue_close_at(q, q->accepted);
    while (!is_sound && q->count)
        queue_remove_first(q);
    *number = heir.number;
    return is_sound;
}
