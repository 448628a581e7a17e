/* SPDX-License-Identifier: MIT */
#include "store/predict/predict.h"

#include <assert.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "base/number.h"
#include "store/predict/trial.h"
#include "store/store_state.h"

/* What changes add to their volume's totals. One that frees space counts as 0. */
struct growth {
    uint64_t bytes;
    uint64_t files;
};

struct pending_growth {
    struct list_link link;
    uint64_t number;
    struct growth growth;
};

struct predictor {
    struct pending *pending;
    uint32_t volume;
    struct pending_queue queue;
    uint64_t accepted;   /* the last such number */
    struct list growths; /* by number */
    struct growth total; /* of those */

    /* The last prediction. */
    bool may_accept;
    struct growth growth;
    struct trial trial;
};

struct predictor *predictor_open(struct store *store, uint32_t volume)
{
    struct predictor *p = memory_zalloc(sizeof(*p));
    assert(volume != 0);
    p->pending = &store->pending;
    p->volume = volume;
    p->trial.store = store;
    list_init(&p->queue.inodes);
    list_init(&p->queue.names);
    list_init(&p->growths);
    return p;
}

void predictor_close(struct predictor *p)
{
    predictor_drop(p);
    memory_free(p);
}

/* ---- Predicting ---- */

/* Whether its result follows from the volume's inodes and names alone. */
static bool is_predictable(const struct predictor *p, const struct command *c)
{
    if (c->lease || command_end_count(c) > 0 || (c->flags & COMMAND_FOLLOWS))
        return false;
    switch (c->op) {
    case COMMAND_SETATTR:
    case COMMAND_WRITE:
        return !c->if_version || !pending_find_inode(p->pending, c->ino);
    case COMMAND_END_REWRITE:
        return c->owner == c->session;
    case COMMAND_CREATE:
    case COMMAND_MKDIR:
    case COMMAND_SYMLINK:
    case COMMAND_MKNOD:
    case COMMAND_LINK:
    case COMMAND_UNLINK:
    case COMMAND_RMDIR:
    case COMMAND_RENAME:
    case COMMAND_FALLOCATE:
    case COMMAND_SETXATTR:
    case COMMAND_REMOVEXATTR:
        return true;
    default: /* it is always right not to predict */
        return false;
    }
}

static bool has_lost_a_name(const struct trial_inode *inode)
{
    const uint32_t nlink = inode->state.attr.nlink;
    return nlink < inode->before.nlink && (nlink == 0 || !S_ISDIR(inode->before.mode));
}

static struct prediction describe(const struct trial *trial, const struct store_result *result)
{
    struct prediction prediction = {.attr = result->attr, .offset = result->offset};
    for (uint32_t i = 0; i < trial->inode_count; i++) {
        const struct trial_inode *inode = &trial->inodes[i];
        if (trial->op == COMMAND_END_REWRITE && inode->state.attr.nlink > 0)
            prediction.attr = inode->state.attr;
        if (inode->ino == prediction.attr.ino)
            prediction.before = inode->before;
        if (has_lost_a_name(inode))
            prediction.unlinked = inode->ino;
    }
    return prediction;
}

bool predictor_try(struct predictor *p, const struct command *c, const struct store_volume *row,
                   struct prediction *prediction)
{
    struct store_result result = {0};
    struct store_volume most = *row;
    assert(row->id == p->volume && row->root != 0);
    most.bytes += p->total.bytes;
    most.files += p->total.files;
    p->may_accept = is_predictable(p, c) && trial_run(&p->trial, c, &most, &result);
    if (!p->may_accept)
        return false;
    const struct store_volume *after = &p->trial.txn.volume;
    p->growth = (struct growth){.bytes = excess_of(after->bytes, most.bytes),
                                .files = excess_of(after->files, most.files)};
    *prediction = describe(&p->trial, &result);
    return true;
}

static void add_growth(struct predictor *p, uint64_t number)
{
    if (p->growth.bytes == 0 && p->growth.files == 0)
        return;
    struct pending_growth *entry = memory_alloc(sizeof(*entry));
    *entry = (struct pending_growth){.number = number, .growth = p->growth};
    list_push_back(&p->growths, &entry->link);
    p->total.bytes += p->growth.bytes;
    p->total.files += p->growth.files;
}

void predictor_accept(struct predictor *p, uint64_t number)
{
    const struct trial *trial = &p->trial;
    assert(p->may_accept && number > p->accepted && number > p->queue.retired);
    p->may_accept = false;
    p->accepted = number;
    add_growth(p, number);
    pthread_mutex_lock(&p->pending->lock);
    for (uint32_t i = 0; i < trial->inode_count; i++) {
        const struct trial_inode *inode = &trial->inodes[i];
        if (inode->is_changed)
            pending_put_inode(p->pending, &p->queue, number, &inode->before, &inode->state);
    }
    for (uint32_t i = 0; i < trial->name_count; i++) {
        const struct trial_name *name = &trial->names[i];
        pending_put_name(p->pending, &p->queue, number, name->dir, name->name, name->ino);
    }
    pthread_mutex_unlock(&p->pending->lock);
}

/* ---- Retiring ---- */

static void remove_growths(struct predictor *p, uint64_t number)
{
    list_for_each (link, &p->growths) {
        struct pending_growth *entry = list_entry(link, struct pending_growth, link);
        if (entry->number > number)
            break;
        p->total.bytes -= entry->growth.bytes;
        p->total.files -= entry->growth.files;
        list_remove(link);
        memory_free(entry);
    }
}

bool predictor_retire(struct predictor *p, uint64_t number)
{
    p->may_accept = false;
    remove_growths(p, number);
    const bool was_right = pending_retire(p->pending, &p->queue, number);
    debug_assert(was_right);
    return was_right;
}

void predictor_drop(struct predictor *p)
{
    p->may_accept = false;
    remove_growths(p, UINT64_MAX);
    pending_drop(p->pending, &p->queue);
}
