/* SPDX-License-Identifier: MIT */
#include "fuse/pages/unseen_stores.h"

#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "fuse/file/handle.h"
#include "fuse/pages/mappings.h"

enum { WORD_BITS = 64, SMALLEST_PAGE_BYTES = 4096 };
static_assert(UNSEEN_STORES_WORDS * WORD_BITS * SMALLEST_PAGE_BYTES == PINS_VALUE_BYTES);
static_assert(sizeof(((struct handover_handle){}).doubted_pages) ==
              sizeof(((struct unseen_stores){}).doubted));

static uint64_t page_bytes()
{
    return (uint64_t)getpagesize();
}

/* The first page of a value that begins at or after this offset. */
static uint64_t page_from(uint64_t offset)
{
    return (min_of(offset, PINS_VALUE_BYTES) + page_bytes() - 1) / page_bytes();
}

static uint64_t bit_of(uint64_t page)
{
    return UINT64_C(1) << page % WORD_BITS;
}

void unseen_stores_begin(const struct request *r)
{
    struct unseen_stores *u = &r->handle->pages.unseen_stores;
    *u = (struct unseen_stores){};
    if (handle_writes(r->handle) || !mappings_may_be_dirty(r->handle->inode, r->nodeid))
        return;
    for (uint64_t page = page_from(r->bytes); page < page_from(PINS_VALUE_BYTES); page++)
        u->doubted[page / WORD_BITS] |= bit_of(page);
}

bool unseen_stores_may_need(const struct request *r)
{
    return r->mount->maps_direct && r->offset < PINS_VALUE_BYTES;
}

static void add_to_view(const struct request *r, struct handle *reader, struct extent part)
{
    struct unseen_stores *u = &reader->pages.unseen_stores;
    for (uint64_t page = part.start / page_bytes(); page < page_from(part.end); page++) {
        if (!(u->doubted[page / WORD_BITS] & bit_of(page)))
            continue;
        const uint64_t start = max_of(part.start, page * page_bytes());
        const uint64_t end = min_of(part.end, (page + 1) * page_bytes());
        if (reader->view.active)
            pins_patch(&r->mount->files->pins, &reader->view, PINS_PRIVATE_VERSION | reader->id.key,
                       start, (const char *)r->data + (start - r->offset), end - start);
        else
            u->has_missed = true;
    }
}

/* A second inode (fence/second_inode.h) has pages of its own. */
static bool shares_pages(const struct request *r, const struct handle *h)
{
    return h->nodeid == r->nodeid && h->cache_number == r->handle->cache_number;
}

void unseen_stores_add(const struct request *r, struct extent part)
{
    if (!unseen_stores_may_need(r))
        return;
    list_for_each_entry (struct handle, h, &r->handle->inode->handles, of_inode)
        if (shares_pages(r, h))
            add_to_view(r, h, part);
}

void unseen_stores_end_doubt(const struct request *r)
{
    if (!unseen_stores_may_need(r))
        return;
    const uint64_t first = r->offset / page_bytes(), end = page_from(r->offset + r->bytes);
    list_for_each_entry (struct handle, h, &r->handle->inode->handles, of_inode)
        for (uint64_t page = first; page < end && shares_pages(r, h); page++)
            h->pages.unseen_stores.doubted[page / WORD_BITS] &= ~bit_of(page);
}

void unseen_stores_save_handle(const struct handle *handle, struct handover_handle *record)
{
    memcpy(record->doubted_pages, handle->pages.unseen_stores.doubted,
           sizeof(record->doubted_pages));
}

void unseen_stores_restore_handle(struct handle *handle, const struct handover_handle *record)
{
    memcpy(handle->pages.unseen_stores.doubted, record->doubted_pages,
           sizeof(record->doubted_pages));
}
