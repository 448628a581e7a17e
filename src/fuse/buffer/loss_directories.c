/* SPDX-License-Identifier: MIT */
#include "fuse/buffer/loss_directories.h"

#include <sys/stat.h>

#include "fuse/buffer/delegation.h"
#include "fuse/buffer/loss_processes.h"
#include "fuse/cache/entry_timeouts.h"
#include "fuse/continuity/epoch.h"
#include "store/predict/overlay.h"

/* A witness's `told_us` has both numbers. */
static uint64_t ino_of(const struct ledger_witness *w)
{
    return w->told_us / EPOCH_CACHES;
}

static unsigned cache_of(const struct ledger_witness *w)
{
    return w->told_us % EPOCH_CACHES;
}

/* cache/entry_timeouts.c drops the number when the kernel forgets the directory. */
static void on_sweep_due(struct timer *timer)
{
    struct buffer *b = map_entry(timer, struct losses, directory_sweep)->buffer;
    struct mount *m = b->mount;
    loss_record_for_each_witness (w, losses_record(b)) {
        if (witness_kind(w) != WITNESS_DIRECTORY)
            continue;
        if (epoch_has_cache_number(m->epoch, epoch_kernel_id(m, ino_of(w))))
            timer_start(m->timers, timer, TIMER_1_S);
        else
            loss_record_forget(w);
    }
}

static void set_cache(struct buffer *b, uint64_t ino, unsigned cache)
{
    epoch_set_cache(b->mount->epoch, ino, cache);
    b->losses->directory_sweep.expired = on_sweep_due;
    timer_start(b->mount->timers, &b->losses->directory_sweep, TIMER_1_S);
}

/* No overlay shows an inherited queue, so there any directory without a name may be removed. */
static bool may_be_removed(struct buffer *b, uint32_t volume, uint64_t ino)
{
    const struct delegation *d = delegation_find(b, volume);
    struct store_attr attr;
    uint32_t found;
    if (d && d->predictor)
        return overlay_number(b->mount->store, ino, &attr) && attr.volume == volume &&
               attr.nlink == 0;
    return !notify_has_name(b->mount, ino) &&
           (!buffer_find_volume(b->mount->store, ino, &found) || found == volume);
}

void loss_directories_revive(struct buffer *b, struct ledger_loss *loss)
{
    struct loss_record *record = losses_record(b);
    struct array known = {0};
    notify_list_all_directories(b->mount, &known);
    const uint64_t *inos = (const uint64_t *)known.data;
    for (size_t i = 0; i < known.bytes / sizeof(*inos); i++) {
        if (!may_be_removed(b, (uint32_t)loss->volume, inos[i]))
            continue;
        const pid_t id = WITNESS_DIRECTORY | (pid_t)(inos[i] & WITNESS_ID_BITS);
        const struct ledger_witness *earlier = loss_record_find(record, loss, id);
        const unsigned cache = 1 + (earlier ? cache_of(earlier) : 0) % (EPOCH_CACHES - 1);
        set_cache(b, inos[i], cache);
        loss_record_put(record, loss, id, inos[i] * EPOCH_CACHES + cache);
    }
    array_free(&known);
}

void loss_directories_inherit(struct buffer *b)
{
    loss_record_for_each_witness (w, losses_record(b))
        if (witness_kind(w) == WITNESS_DIRECTORY)
            set_cache(b, ino_of(w), cache_of(w));
}
