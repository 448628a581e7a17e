/* SPDX-License-Identifier: MIT */
#include "store/apply/parts.h"

#include "base/bytes.h"
#include "store/apply/apply.h"
#include "store/apply/change_set.h"
#include "store/apply/operations.h"
#include "store/capture/capture.h"
#include "store/locks/lapses.h"
#include "store/tables/delegations.h"

static_assert((int)COMMAND_BATCH_PARTS < (int)STORE_ORDINALS, "each part has its own revision");

enum { SKEW_NS = 1000 * 1000 * 1000 };

/* It may depend on nothing but the volume's files. */
static bool is_valid(const struct txn *t, const struct command *part)
{
    const struct operation *op = operation_find(part->op);
    const bool changes_files = op->clients == CLIENTS_CHANGE && op->work != WORK_BY_STEPS;
    return (changes_files || part->op == COMMAND_END_REWRITE) && part->session <= t->session &&
           !part->lease && !part->ends_claim && !(part->flags & COMMAND_FOLLOWS) &&
           part->time_ns < INT64_MAX;
}

/* Later changes get later stamps, unless the holder's clock is far ahead (apply.c). */
static void take_stamp(struct txn *t, const struct command *part, int64_t batch_stamp)
{
    t->stamp = (int64_t)part->time_ns;
    if (part->time_ns > t->state.last_stamp && t->stamp < batch_stamp + SKEW_NS)
        t->state.last_stamp = part->time_ns;
}

static int apply_part(struct txn *t, struct command *part)
{
    struct store_result result = {0};
    if (part->session != t->session) { /* its claims and streams have ended with that session */
        part->claim = 0;
        part->flags &= ~COMMAND_UNCLOSED;
    }
    capture_begin_entry(t, part);
    change_set_mark(t); /* so that no record stands for two parts */
    return apply_checked(t, part, &result);
}

static int apply_all(struct txn *t, const struct command *batch, uint64_t *landed)
{
    struct bytes_reader parts = bytes_reader(batch->data, batch->data_bytes);
    struct command part;
    uint32_t groups[COMMAND_MAX_GROUPS];
    const int64_t batch_stamp = t->stamp;
    for (; bytes_left(&parts); t->ordinal++) {
        const uint32_t bytes = bytes_get_u32(&parts);
        const void *data = bytes_take(&parts, bytes);
        if (!data || t->ordinal == COMMAND_BATCH_PARTS ||
            !command_decode(&part, groups, data, bytes) || !is_valid(t, &part) ||
            part.seq <= *landed || part.seq > batch->size)
            return -EINVAL;
        take_stamp(t, &part, batch_stamp);
        const int status = apply_part(t, &part);
        if (status)
            return status;
        *landed = part.seq;
    }
    return *landed == batch->size ? 0 : -EINVAL;
}

int parts_apply(struct txn *t, const struct command *c, struct store_result *r)
{
    (void)r;
    struct store_delegation row;
    if (!delegations_read(t->sql, c->uid, t->node, &row) || row.number != c->ticket)
        return -ENOLINK;
    if (c->size <= row.landed)
        return 0;
    if (row.state == STORE_DELEGATION_ENDED)
        return -ENOLINK;
    if (c->offset != row.landed)
        return -EILSEQ;
    t->in_batch = true;
    const int status = apply_all(t, c, &row.landed);
    t->in_batch = false;
    t->ordinal = 0;
    t->stamp = (int64_t)t->state.last_stamp;
    if (lease_table_get(t, t->session).number) /* or its parts would look like a successor's */
        lapses_note_use(t);
    if (status)
        row.state = STORE_DELEGATION_ENDED;
    delegations_put(t, &row);
    return status;
}
