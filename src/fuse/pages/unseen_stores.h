/* SPDX-License-Identifier: MIT */
/*
 * unseen_stores.h - completes a reader's view (file/pins.h) with the stores to a mapping that the
 * kernel had not written back when the view was taken.
 *
 * Before a direct read the kernel writes back only the pages that it reads. No request shows which
 * others are dirty, and a notification that writes them back would also drop them (mappings.h). So
 * the view is taken without them, and each of its unread pages is in doubt until the kernel
 *
 *     writes it back   The page replaces the view's. A store waits for its page's writeback, so the
 *                      first one has all earlier stores. It may have later ones too.
 *     reads it         It was not cached, so it was not dirty.
 *
 * So a page that was read from a later version never enters the view.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_PAGES_UNSEEN_STORES_H
#define RAFTFS_FUSE_PAGES_UNSEEN_STORES_H

#include <stdint.h>

#include "formats/handover.h"
#include "fuse/cache/notify.h"

struct handle;

/* A direct READ at offset 0 is about to ask the store. */
void unseen_stores_begin(const struct request *r);

/* Whether a view may need the data of this writeback. */
[[nodiscard]] bool unseen_stores_may_need(const struct request *r);

/* This part of a writeback is applied. */
void unseen_stores_add(const struct request *r, struct extent part);

/* A writeback, or a READ for the page cache, has succeeded. */
void unseen_stores_end_doubt(const struct request *r);

/* Its fields in the record of a handle (continuity/handle_handover.h). */
void unseen_stores_save_handle(const struct handle *handle, struct handover_handle *record);
void unseen_stores_restore_handle(struct handle *handle, const struct handover_handle *record);

#endif
