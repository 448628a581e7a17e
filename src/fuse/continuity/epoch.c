/* SPDX-License-Identifier: MIT */
#include "fuse/continuity/epoch.h"

#include <assert.h>
#include <linux/fuse.h>

#include "base/memory.h"
#include "base/report.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"
#include "fuse/opcodes.h"

enum {
    CACHE_SHIFT = 59,
    CACHE_BYTE = sizeof(struct fuse_in_header) - 1, /* padding, which is handed over with it */
};
#define CACHE_BITS ((uint64_t)(EPOCH_CACHES - 1) << CACHE_SHIFT)
#define EPOCH_IDS  ((uint64_t)1 << 56) /* at most: 16 million starts of nodes */

struct cache_number {
    struct map_link link;
    uint64_t bits;
};

struct carried {
    struct map_link by_nodeid;
    struct map_link by_id;
};

static void carry(struct epoch *e, uint64_t nodeid, uint64_t id)
{
    struct carried *c = memory_alloc(sizeof(*c));
    map_insert(&e->carried, nodeid, &c->by_nodeid);
    map_insert(&e->carried_ids, id, &c->by_id);
}

static void drop(struct epoch *e, struct map_link *by_nodeid)
{
    struct carried *c = map_entry(by_nodeid, struct carried, by_nodeid);
    map_remove(&e->carried, &c->by_nodeid);
    map_remove(&e->carried_ids, &c->by_id);
    memory_free(c);
}

void epoch_init(struct epoch *e)
{
    pthread_mutex_init(&e->lock, NULL);
    map_init(&e->caches);
    map_init(&e->carried);
    map_init(&e->carried_ids);
}

void epoch_free(struct epoch *e)
{
    map_for_each (link, &e->carried)
        drop(e, link);
    map_free_all(&e->caches, offsetof(struct cache_number, link));
    map_close(&e->carried);
    map_close(&e->carried_ids);
    pthread_mutex_destroy(&e->lock);
}

/* The same in every epoch, as a nodeid and as a kernel ID. */
static bool is_fixed(uint64_t id)
{
    return nodeid_is_own(id) || nodeid_ino(id) <= NODEID_SCRATCH;
}

/* An epoch takes about 2^52 IDs, so those after the first 64 may need the bits themselves. */
bool epoch_has_caches(const struct epoch *e)
{
    return e->base >> (CACHE_SHIFT - 1) == 0;
}

/* ---- From the kernel ---- */

/* False: the ID was stale, and is 0 now. */
static bool translate(const struct epoch *e, uint64_t *id)
{
    if (*id >> 32 == NODEID_DECOY >> 32) {
        *id = 0;
        return false;
    }
    if (is_fixed(*id))
        return true;
    if (epoch_has_caches(e) || nodeid_ino(*id) > e->base + EPOCH_IDS) /* or it is from then */
        *id &= ~CACHE_BITS;
    if (nodeid_ino(*id) > e->base) {
        *id -= e->base;
        return true;
    }
    const struct carried *c = map_entry(map_find(&e->carried_ids, *id), struct carried, by_id);
    *id = c ? c->by_nodeid.key : 0;
    return c != NULL;
}

static bool translate_body(const struct epoch *e, struct fuse_in_header *in)
{
    if (in->opcode == FUSE_BATCH_FORGET) {
        struct fuse_batch_forget_in *batch = (void *)(in + 1);
        struct fuse_forget_one *forgets = (void *)(batch + 1);
        for (uint32_t i = 0; i < batch->count; i++)
            translate(e, &forgets[i].nodeid);
    }
    const size_t at = opcode_of(in->opcode)->other_node_at;
    return !at || translate(e, (void *)((char *)in + at));
}

bool epoch_translate(const struct epoch *e, struct fuse_in_header *in)
{
    if (epoch_has_cache_number(e, in->nodeid))
        ((uint8_t *)in)[CACHE_BYTE] = (uint8_t)((in->nodeid & CACHE_BITS) >> CACHE_SHIFT);
    return translate(e, &in->nodeid) && translate_body(e, in);
}

unsigned epoch_cache_of(const struct fuse_in_header *in)
{
    return ((const uint8_t *)in)[CACHE_BYTE];
}

/* ---- To the kernel ---- */

static uint64_t kernel_id(struct epoch *e, uint64_t nodeid)
{
    const struct carried *c = map_entry(map_find(&e->carried, nodeid), struct carried, by_nodeid);
    if (c)
        return c->by_id.key;
    uint64_t number = nodeid_ino(nodeid) + e->base;
    if (epoch_has_caches(e) ? number >> CACHE_SHIFT : number >= NODEID_LOCAL)
        report_fatal("this mount has used up its node IDs; start the client again");
    if (number > e->highest)
        e->highest = number;
    const struct cache_number *cache =
        map_entry(map_find(&e->caches, nodeid), struct cache_number, link);
    return nodeid_tree(nodeid) | number | (cache ? cache->bits : 0);
}

bool epoch_has_cache_number(const struct epoch *e, uint64_t id)
{
    return !is_fixed(id) && (id & CACHE_BITS) && epoch_has_caches(e);
}

uint64_t epoch_kernel_id(struct mount *m, uint64_t nodeid)
{
    if (is_fixed(nodeid))
        return nodeid;
    pthread_mutex_lock(&m->epoch->lock);
    uint64_t id = kernel_id(m->epoch, nodeid);
    pthread_mutex_unlock(&m->epoch->lock);
    return id;
}

bool epoch_reply_entry(fuse_req_t req, struct fuse_entry_param entry,
                       const struct fuse_file_info *fi)
{
    struct mount *m = fuse_req_userdata(req);
    entry.ino = epoch_kernel_id(m, entry.ino);
    if (epoch_has_cache_number(m->epoch, entry.ino))
        entry.entry_timeout = 0;
    return (fi ? fuse_reply_create(req, &entry, fi) : fuse_reply_entry(req, &entry)) == 0;
}

/* ---- Changing ---- */

void epoch_set_cache(struct epoch *e, uint64_t nodeid, unsigned cache)
{
    pthread_mutex_lock(&e->lock);
    struct cache_number *c = map_entry(map_find(&e->caches, nodeid), struct cache_number, link);
    if (c)
        map_remove(&e->caches, &c->link);
    memory_free(c);
    if (cache) {
        c = memory_alloc(sizeof(*c));
        c->bits = (uint64_t)cache << CACHE_SHIFT;
        map_insert(&e->caches, nodeid, &c->link);
    }
    pthread_mutex_unlock(&e->lock);
}

void epoch_advance(struct epoch *e, const struct map *carried)
{
    assert(e->state == EPOCH_DRAINED);
    pthread_mutex_lock(&e->lock);
    map_for_each (link, &e->carried)
        if (!map_find(carried, link->key))
            drop(e, link);
    map_for_each (link, carried)
        if (!is_fixed(link->key) && !map_find(&e->carried, link->key))
            carry(e, link->key, kernel_id(e, link->key));
    e->base = e->highest;
    pthread_mutex_unlock(&e->lock);
}

/* ---- A restart in place ---- */

void epoch_save(const struct epoch *e, struct handover *h)
{
    assert(e->state < EPOCH_DRAINING);
    epoch_save_carried(e, h);
}

void epoch_save_carried(const struct epoch *e, struct handover *h)
{
    map_for_each (link, &e->carried) {
        const struct handover_carried record = {
            .nodeid = link->key, .id = map_entry(link, struct carried, by_nodeid)->by_id.key};
        handover_add(h, HANDOVER_CARRIED, record);
    }
}

void epoch_restore(struct epoch *e, const struct handover *h)
{
    struct handover_carried record;
    handover_for_each (cursor, h, HANDOVER_CARRIED, record)
        carry(e, record.nodeid, record.id);
}
