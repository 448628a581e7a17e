/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_record.h"

#include "base/number.h"
#include "fuse/caller/process.h"

static uint64_t key_of(const struct ledger_loss *loss, pid_t process)
{
    return loss->volume << 32 | (uint32_t)process;
}

void loss_record_forget(struct ledger_witness *w)
{
    w->victim_us = w->told_us = 0;
    ledger_publish(&w->key, 0);
}

bool loss_record_has_victim(struct ledger_losses *record, const struct ledger_loss *loss)
{
    loss_record_for_each_witness (w, record)
        if (w->victim_us && witness_volume(w) == loss->volume)
            return true;
    return false;
}

/* ---- Losses ---- */

static struct ledger_loss *find_oldest(struct ledger_losses *record, bool must_be_settled)
{
    struct ledger_loss *oldest = NULL;
    loss_record_for_each (loss, record)
        if ((!oldest || loss->at_us < oldest->at_us) &&
            (!must_be_settled || (loss->is_reported && !loss_record_has_victim(record, loss))))
            oldest = loss;
    return oldest;
}

static struct ledger_loss *place_loss(struct ledger_losses *record, uint32_t volume)
{
    loss_record_for_each (loss, record)
        if (loss->volume == volume)
            return loss;
    if (record->used < LEDGER_LOSSES) {
        record->losses[record->used] = (struct ledger_loss){.volume = volume};
        ledger_publish(&record->used, record->used + 1);
        return &record->losses[record->used - 1];
    }
    struct ledger_loss *settled = find_oldest(record, true);
    struct ledger_loss *loss = settled ? settled : find_oldest(record, false);
    loss_record_for_each_witness (w, record)
        if (witness_volume(w) == loss->volume)
            loss_record_forget(w);
    loss->all_victims_us = loss->last_handle = 0;
    ledger_publish(&loss->volume, volume);
    return loss;
}

struct ledger_loss *loss_record_add(struct ledger_losses *record, uint32_t volume, uint64_t at_us)
{
    struct ledger_loss *loss = place_loss(record, volume);
    loss->is_reported = loss->is_surveyed = false;
    ledger_publish(&loss->at_us, max_of(at_us, loss->at_us + 1));
    return loss;
}

/* ---- Witnesses ---- */

static struct ledger_witness *find_key(struct ledger_losses *record, uint64_t key)
{
    loss_record_for_each_witness (w, record)
        if (w->key == key)
            return w;
    return NULL;
}

struct ledger_witness *loss_record_find(struct ledger_losses *record,
                                        const struct ledger_loss *loss, pid_t process)
{
    return find_key(record, key_of(loss, process));
}

/* NULL: all are running victims, or hit sessions. */
static struct ledger_witness *make_room(struct ledger_losses *record)
{
    struct ledger_witness *room = find_key(record, 0);
    if (room)
        return room;
    if (record->used_witnesses < LEDGER_WITNESSES)
        return &record->witnesses[record->used_witnesses++];
    loss_record_for_each_witness (w, record)
        if (!witness_kind(w) && witness_process(w) && process_has_exited(witness_process(w)))
            loss_record_forget(room = w);
    loss_record_for_each_witness (w, record)
        if (!room && !w->victim_us && witness_kind(w) != WITNESS_SESSION)
            loss_record_forget(room = w);
    return room;
}

static struct ledger_witness *place_witness(struct ledger_losses *record, uint64_t key)
{
    struct ledger_witness *w = find_key(record, key);
    if (!w && (w = make_room(record)))
        ledger_publish(&w->key, key);
    return w;
}

void loss_record_add_victim(struct ledger_losses *record, struct ledger_loss *loss, pid_t process,
                            uint64_t at_us)
{
    if (!process)
        return;
    struct ledger_witness *w = place_witness(record, key_of(loss, process));
    raise_to(w ? &w->victim_us : &loss->all_victims_us, at_us);
}

bool loss_record_put(struct ledger_losses *record, const struct ledger_loss *loss, pid_t id,
                     uint64_t told_us)
{
    struct ledger_witness *w = place_witness(record, key_of(loss, id));
    if (w)
        w->told_us = told_us;
    return w;
}
