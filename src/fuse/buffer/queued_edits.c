/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/queued_edits.h"

#include <fcntl.h>
#include <string.h>

#include "base/debug_assert.h"
#include "base/number.h"

struct range {
    uint64_t start, end;
};

struct edit {
    uint64_t ino;
    struct range zeroed, written;
    size_t data_at; /* in its batch's records */
};

void queued_edits_note(struct queue *q, const struct command *c, uint64_t size_bytes)
{
    struct batch *batch = list_entry(list_last(&q->batches), struct batch, link);
    struct edit edit = {.ino = c->ino};
    switch (command_content(c)) {
    case COMMAND_WRITES:
        edit.zeroed.end = c->flags & COMMAND_TRUNCATE ? UINT64_MAX : 0;
        edit.written.start = c->flags & COMMAND_APPEND ? size_bytes - c->data_bytes : c->offset;
        edit.written.end = edit.written.start + c->data_bytes;
        edit.data_at = batch->records.bytes - c->data_bytes; /* it is the last field */
        debug_assert(!c->data_bytes ||
                     memcmp(batch->records.data + edit.data_at, c->data, c->data_bytes) == 0);
        break;
    case COMMAND_RESIZES:
        edit.zeroed = (struct range){size_bytes, UINT64_MAX};
        break;
    case COMMAND_ALLOCATES:
        if (c->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
            edit.zeroed = (struct range){c->offset, c->offset + c->size};
        break;
    case COMMAND_KEEPS_CONTENT:
        return;
    }
    array_append(&batch->edits, &edit, sizeof(edit));
}

static struct range overlap(struct range a, struct range b)
{
    return (struct range){max_of(a.start, b.start), min_of(a.end, b.end)};
}

static void replay(const struct edit *edit, const char *records, struct range wanted, char *out)
{
    const struct range zeroed = overlap(edit->zeroed, wanted);
    const struct range written = overlap(edit->written, wanted);
    if (zeroed.start < zeroed.end)
        memset(out + (zeroed.start - wanted.start), 0, zeroed.end - zeroed.start);
    if (written.start < written.end)
        memcpy(out + (written.start - wanted.start),
               records + edit->data_at + (written.start - edit->written.start),
               written.end - written.start);
}

void queued_edits_replay(const struct queue *q, uint64_t ino, uint64_t offset, size_t bytes,
                         char *out)
{
    list_for_each_entry (const struct batch, batch, &q->batches, link) {
        const struct edit *edits = (const struct edit *)batch->edits.data;
        for (size_t i = 0; i < batch->edits.bytes / sizeof(*edits); i++)
            if (edits[i].ino == ino)
                replay(&edits[i], batch->records.data, (struct range){offset, offset + bytes}, out);
    }
}
