/* SPDX-License-Identifier: MIT */
/*
 * pins.h - versions of small values, kept in memory for those who are reading them.
 *
 * `cat` reads until it is told end of file, in several read(2) calls, and must never print the head
 * of one value and the tail of the next. So a descriptor that reads at offset 0 pins what it finds
 * there, and goes on reading that until it has been told end of file. Descriptors that meet the
 * same version share one pin. All pins together hold at most PINS_MAX_BYTES; beyond that a view has
 * no copy, and a reader whose value changes half way gets ESTALE instead of a mixture.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_PINS_H
#define RAFTFS_FUSE_PINS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/map.h"
#include "store/store.h"

enum {
    PINS_VALUE_BYTES = 1024 * 1024, /* the largest value that is read in one version */
    PINS_MAX_BYTES = 64 * 1024 * 1024,
};

struct pin;

struct pins {
    struct map map; /* by inode number */
    size_t bytes;
};

/* What a descriptor is looking at. All zero: nothing. */
struct view {
    bool active;
    uint64_t version;
    uint64_t size_bytes;
    struct pin *pin; /* NULL: there was no room */
};

void pins_init(struct pins *pins);
void pins_close(struct pins *pins);

/*
 * Offset 0 was read: what was met there is looked at from now on. `data` is the whole of it, or
 * NULL. False if it is not pinned.
 */
bool pins_look_at(struct pins *pins, struct view *view, const struct store_attr *attr,
                  const void *data);

/*
 * Goes on reading what the view shows, at an offset that is not 0: bytes into `out`, their number
 * in *got. False: the store is to be asked, and its answer counts if pins_shows() it.
 */
bool pins_read(struct pins *pins, struct view *view, uint64_t offset, size_t bytes, void *out,
               size_t *got);

/* Whether this is what the view shows, or it shows nothing in particular. */
bool pins_shows(const struct view *view, const struct store_attr *attr);

/* It looks at nothing any more. */
void pins_drop(struct pins *pins, struct view *view);

#endif
