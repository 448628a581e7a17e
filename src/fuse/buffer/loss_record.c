/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_record.h"

#include <unistd.h>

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
        if (witness_is_victim(w) && witness_volume(w) == loss->volume)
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

/* The first victim of a session gives it its entry, so a kill in between forgets nobody. */
static void widen_to_session(struct ledger_losses *record, struct ledger_witness *victim)
{
    const pid_t id = getsid(witness_process(victim));
    if (id < 0)
        return;
    const uint64_t key = (uint64_t)witness_volume(victim) << 32 | WITNESS_SESSION | (uint32_t)id;
    struct ledger_witness *session = find_key(record, key);
    if (!session)
        ledger_publish(&(session = victim)->key, key);
    raise_to(&session->victim_us, victim->victim_us);
    raise_to(&session->told_us, victim->victim_us);
    if (session != victim)
        loss_record_forget(victim);
}

/* NULL: each entry has another session. */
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
    loss_record_for_each_witness (w, record)
        if (!room && witness_is_victim(w))
            widen_to_session(record, w);
    return find_key(record, 0);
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

uint64_t loss_record_victim_us(struct ledger_losses *record, const struct ledger_loss *loss,
                               pid_t process)
{
    if (!process)
        return 0;
    const struct ledger_witness *own = loss_record_find(record, loss, process);
    const struct ledger_witness *session =
        loss_record_find(record, loss, WITNESS_SESSION | getsid(process));
    return max_of(own ? own->victim_us : 0, session ? session->victim_us : 0);
}

bool loss_record_put(struct ledger_losses *record, const struct ledger_loss *loss, pid_t id,
                     uint64_t told_us)
{
    struct ledger_witness *w = place_witness(record, key_of(loss, id));
    if (w)
        w->told_us = told_us;
    return w;
}
