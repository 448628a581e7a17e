/* SPDX-License-Identifier: MIT */
#include "fuse/file/listings.h"

#include "base/memory.h"
#include "fuse/file/layer.h"
#include "fuse/mount_state.h"
#include "fuse/nodeid.h"
#include "store/snapshot/browser.h"

struct listing {
    struct map_link link; /* in mount->files->listings, by key */
    uint64_t end_cookie;
    uint64_t snapshot_nodeid; /* 0: it holds none */
};

/* Handles count up from 1, and never reach the highest bit. */
uint64_t listings_key(uint64_t nodeid, uint64_t handle)
{
    return handle ? handle : nodeid | (uint64_t)1 << 63;
}

static struct listing *find(struct mount *m, uint64_t key)
{
    return map_entry(map_find(&m->files->listings, key), struct listing, link);
}

uint64_t listings_end(struct mount *m, uint64_t key)
{
    const struct listing *listing = find(m, key);
    return listing ? listing->end_cookie : 0;
}

void listings_set_end(struct mount *m, uint64_t key, uint64_t end_cookie)
{
    struct listing *listing = find(m, key);
    if (!listing) {
        listing = memory_zalloc(sizeof(*listing));
        map_insert(&m->files->listings, key, &listing->link);
    }
    if (end_cookie > listing->end_cookie)
        listing->end_cookie = end_cookie;
}

void listings_hold_snapshot(struct mount *m, uint64_t key, uint64_t nodeid)
{
    listings_set_end(m, key, 0);
    find(m, key)->snapshot_nodeid = nodeid;
    browser_hold_directory(m->browser, nodeid_snapshot(nodeid));
}

void listings_forget(struct mount *m, uint64_t key)
{
    struct listing *listing = find(m, key);
    if (!listing)
        return;
    if (listing->snapshot_nodeid)
        browser_release_directory(m->browser, nodeid_snapshot(listing->snapshot_nodeid));
    map_remove(&m->files->listings, &listing->link);
    memory_free(listing);
}

/* The browser keeps its counts, for a successor. */
void listings_free(struct mount *m)
{
    map_free_all(&m->files->listings, offsetof(struct listing, link));
}

void listings_save(struct mount *m, struct handover *h)
{
    map_for_each (link, &m->files->listings) {
        const struct listing *listing = map_entry(link, struct listing, link);
        const struct handover_listing record = {.key = link->key,
                                                .end_cookie = listing->end_cookie,
                                                .snapshot_nodeid = listing->snapshot_nodeid};
        handover_add(h, HANDOVER_LISTING, record);
    }
}

void listings_restore(struct mount *m, const struct handover *h)
{
    struct handover_listing record;
    handover_for_each (cursor, h, HANDOVER_LISTING, record) {
        listings_set_end(m, record.key, record.end_cookie);
        find(m, record.key)->snapshot_nodeid = record.snapshot_nodeid;
    }
}
