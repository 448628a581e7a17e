/* SPDX-License-Identifier: MIT */
#include "fuse/keeper/spool.h"

#include <assert.h>
#include <inttypes.h>
#include <xxhash.h>

#include "base/number.h"
#include "base/report.h"
#include "fuse/keeper/ledger.h"

enum { ALL_BYTES = LEDGER_BLOCKS * LEDGER_BLOCK_BYTES };

static_assert(SPOOL_BYTES + LEDGER_SPOOLS * 2 * LEDGER_BLOCK_BYTES <= ALL_BYTES,
              "a spool's first and last block may be nearly unused");

/* A position is an offset in the table. The one after a block's last byte is in the next block.
 */

static uint64_t rest_of_block(uint64_t position)
{
    return LEDGER_BLOCK_BYTES - position % LEDGER_BLOCK_BYTES;
}

static uint64_t advance(const struct ledger *l, uint64_t position, uint64_t bytes)
{
    if (bytes < rest_of_block(position))
        return position + bytes;
    return (uint64_t)l->head->next_block[position / LEDGER_BLOCK_BYTES] * LEDGER_BLOCK_BYTES;
}

static uint64_t sum_of(const struct ledger_spool *entry, uint64_t volume, uint32_t tag,
                       const void *data, uint32_t bytes)
{
    const uint64_t facts[] = {volume, entry->delegation, tag};
    return XXH3_64bits_withSeed(data, bytes, XXH3_64bits(facts, sizeof(facts)));
}

/* ---- Writing ---- */

/* The lowest, so that few pages are ever touched. */
static uint16_t take_block(struct ledger *l)
{
    const bool *found = memchr(l->is_block_used, false, LEDGER_BLOCKS);
    assert(found && l->head->used[LEDGER_CARRIED] == 0);
    const uint16_t block = (uint16_t)(found - l->is_block_used);
    l->is_block_used[block] = true;
    return block;
}

static uint64_t put(struct ledger *l, uint64_t position, const void *data, uint64_t bytes)
{
    for (uint64_t done = 0, part; done < bytes; done += part) {
        part = min_of(bytes - done, rest_of_block(position));
        memcpy(l->tables[LEDGER_CARRIED] + position, (const char *)data + done, part);
        if (part == rest_of_block(position))
            l->head->next_block[position / LEDGER_BLOCK_BYTES] = take_block(l);
        position = advance(l, position, part);
    }
    return position;
}

void spool_append(const struct spool *s, uint32_t tag, const void *data, uint32_t bytes)
{
    struct ledger *l = s->ledger;
    if (!l)
        return;
    struct ledger_spool *entry = &l->head->spools[s->slot];
    if (!entry->volume) {
        const uint64_t start = (uint64_t)take_block(l) * LEDGER_BLOCK_BYTES;
        *entry = (struct ledger_spool){.delegation = s->delegation, .start = start, .end = start};
    }
    assert(entry->delegation == s->delegation);
    const struct spool_header header = {sum_of(entry, s->volume, tag, data, bytes), bytes, tag};
    const uint64_t end = put(l, put(l, entry->end, &header, sizeof(header)), data, bytes);
    entry->records++;
    entry->bytes += bytes;
    ledger_publish(&entry->end, end);
    ledger_publish(&entry->volume, s->volume);
}

void spool_remove(const struct spool *s, uint64_t count, uint64_t bytes)
{
    struct ledger *l = s->ledger;
    if (!l)
        return;
    struct ledger_spool *entry = &l->head->spools[s->slot];
    uint64_t start = entry->start;
    for (uint64_t left = count * sizeof(struct spool_header) + bytes, part; left; left -= part) {
        part = min_of(left, rest_of_block(start));
        if (part == rest_of_block(start))
            l->is_block_used[start / LEDGER_BLOCK_BYTES] = false;
        start = advance(l, start, part);
    }
    const bool is_empty = start == entry->end;
    assert(is_empty == (count == entry->records));
    if (is_empty) {
        l->is_block_used[start / LEDGER_BLOCK_BYTES] = false;
        ledger_publish(&entry->volume, 0);
    } else {
        ledger_publish(&entry->start, start);
    }
    entry->records -= count;
    entry->bytes -= bytes;
}

/* ---- Reading ---- */

static bool get(const struct ledger *l, uint64_t *position, void *out, uint64_t bytes)
{
    for (uint64_t done = 0, part; done < bytes; done += part) {
        if (*position >= ALL_BYTES)
            return false;
        part = min_of(bytes - done, rest_of_block(*position));
        memcpy((char *)out + done, l->tables[LEDGER_CARRIED] + *position, part);
        *position = advance(l, *position, part);
    }
    return true;
}

/* The limit on bytes also ends a chain that has become a cycle. */
bool spool_read(const struct ledger *l, const struct ledger_spool *entry, spool_record_fn *each,
                void *ctx)
{
    struct array data = {0};
    struct spool_header header;
    uint64_t position = entry->start, bytes = 0;
    bool is_sound;
    do {
        data.bytes = 0;
        is_sound =
            get(l, &position, &header, sizeof(header)) &&
            (bytes += sizeof(header) + header.bytes) <= SPOOL_BYTES &&
            get(l, &position, array_extend(&data, header.bytes), header.bytes) &&
            header.sum == sum_of(entry, entry->volume, header.tag, data.data, header.bytes) &&
            each(ctx, header.tag, data.data, header.bytes);
    } while (is_sound && position != entry->end);
    array_free(&data);
    return is_sound;
}

bool spool_report_losses(const struct ledger *l, const char *why)
{
    bool has_any = false;
    for (size_t i = 0; l && i < LEDGER_SPOOLS; i++) {
        const struct ledger_spool *entry = &l->head->spools[i];
        if (!entry->volume)
            continue;
        has_any = true;
        report_error("up to %" PRIu64 " buffered changes (%" PRIu64 " bytes) of the volume with "
                     "id=%" PRIu64 " in .raft/volumes are lost: %s. Check the files that were "
                     "last written there",
                     entry->records, entry->bytes, entry->volume, why);
    }
    return has_any;
}
