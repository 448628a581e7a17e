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

bool loss_record_has_victim(struct loss_record *record, const struct ledger_loss *loss)
{
    loss_record_for_each_witness (w, record)
        if (witness_is_victim(w) && witness_volume(w) == loss->volume)
            return true;
    return false;
}

/* ---- Losses ---- */

static struct ledger_loss *find_oldest(struct loss_record *record, bool must_be_settled)
{
    struct ledger_loss *oldest = NULL;
    loss_record_for_each (loss, record)
        if ((!oldest || loss->at_us < oldest->at_us) &&
            (!must_be_settled || (loss->is_reported && !loss_record_has_victim(record, loss))))
            oldest = loss;
    return oldest;
}

static struct ledger_loss *place_loss(struct loss_record *record, uint32_t volume)
{
    loss_record_for_each (loss, record)
        if (loss->volume == volume)
            return loss;
    struct ledger_losses *kept = record->kept;
    if (kept->used < LEDGER_LOSSES) {
        kept->losses[kept->used] = (struct ledger_loss){.volume = volume};
        ledger_publish(&kept->used, kept->used + 1);
        return &kept->losses[kept->used - 1];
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

struct ledger_loss *loss_record_add(struct loss_record *record, uint32_t volume, uint64_t at_us)
{
    struct ledger_loss *loss = place_loss(record, volume);
    loss->is_reported = loss->is_surveyed = false;
    ledger_publish(&loss->at_us, max_of(at_us, loss->at_us + 1));
    return loss;
}

/* ---- Witnesses ---- */

static struct ledger_witness *find_key(struct loss_record *record, uint64_t key)
{
    loss_record_for_each_witness (w, record)
        if (w->key == key)
            return w;
    return NULL;
}

struct ledger_witness *loss_record_find(struct loss_record *record, const struct ledger_loss *loss,
                                        pid_t process)
{
    return find_key(record, key_of(loss, process));
}

static struct ledger_witness *spill(struct loss_record *record)
{
    return memset(array_add(struct ledger_witness, &record->spilled), 0,
                  sizeof(struct ledger_witness));
}

/* No sweep forgets bystanders. */
static struct ledger_witness *make_room(struct loss_record *record)
{
    struct ledger_witness *room = find_key(record, 0);
    if (room)
        return room;
    if (record->kept->used_witnesses < LEDGER_WITNESSES)
        return &record->kept->witnesses[record->kept->used_witnesses++];
    loss_record_for_each_witness (w, record)
        if (!w->victim_us && !witness_kind(w) && witness_process(w) &&
            process_has_exited(witness_process(w)))
            loss_record_forget(room = w);
    return room ? room : spill(record);
}

static struct ledger_witness *place_witness(struct loss_record *record,
                                            const struct ledger_loss *loss, pid_t id)
{
    struct ledger_witness *w = loss_record_find(record, loss, id);
    if (!w)
        w = id == WITNESS_EVERYONE ? spill(record) : make_room(record);
    ledger_publish(&w->key, key_of(loss, id));
    return w;
}

void loss_record_cover_spilled(struct loss_record *record, struct ledger_loss *loss)
{
    uint64_t latest_us = 0;
    array_for_each (const struct ledger_witness, w, &record->spilled) {
        const bool hits = witness_kind(w) == WITNESS_SESSION || witness_kind(w) == WITNESS_EVERYONE;
        if (witness_volume(w) == loss->volume)
            raise_to(&latest_us, hits ? w->told_us : w->victim_us);
    }
    loss->all_victims_us = latest_us;
}

void loss_record_add_victim(struct loss_record *record, struct ledger_loss *loss, pid_t process,
                            uint64_t at_us)
{
    if (!process)
        return;
    raise_to(&place_witness(record, loss, process)->victim_us, at_us);
    loss_record_cover_spilled(record, loss);
}

void loss_record_put(struct loss_record *record, struct ledger_loss *loss, pid_t id,
                     uint64_t told_us)
{
    place_witness(record, loss, id)->told_us = told_us;
    loss_record_cover_spilled(record, loss);
}

uint64_t loss_record_everyone_us(struct loss_record *record, const struct ledger_loss *loss)
{
    const struct ledger_witness *w =
        loss->all_victims_us ? loss_record_find(record, loss, WITNESS_EVERYONE) : nullptr;
    return w ? w->told_us : 0;
}

uint64_t loss_record_victim_us(struct loss_record *record, const struct ledger_loss *loss,
                               pid_t process)
{
    const struct ledger_witness *w = loss_record_find(record, loss, process);
    return process ? max_of(w ? w->victim_us : 0, loss_record_everyone_us(record, loss)) : 0;
}
