/* SPDX-License-Identifier: MIT */
/*
 * pins.h - versions of small values, kept in memory for the descriptors that are reading them.
 *
 * `cat` reads until end of file, in several read(2) calls, and must never print the head of one
 * value and the tail of the next. So a read-only descriptor that reads at offset 0 gets a *view* of
 * that version. The view serves each read that starts after the previous one's start and no later
 * than its end (bash's `read` seeks back), until it has reported end of file.
 *
 * Any other read drops the view. So does a lock that its process takes, on any file, and a change
 * of this file by that process. SQLite reads a database's header, locks another file, and then
 * expects the pages that other processes have written since.
 *
 * Views of one version share a *pin*, its copy. All pins together hold at most PINS_MAX_BYTES;
 * beyond that a view has no copy, and a reader whose value changes half way gets ESTALE instead of
 * a mixture.
 *
 * Content that includes buffered changes has no version yet, since the log decides that. Its view
 * gets a *private* version, which no file and no other view has. So it needs a pin of its own, and
 * gives ESTALE once a crash has taken that.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_PINS_H
#define RAFTFS_FUSE_PINS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/map.h"
#include "base/multimap.h"
#include "formats/handover.h"
#include "fuse/caller/process.h"
#include "store/store.h"

enum {
    PINS_VALUE_BYTES = STORE_VALUE_BYTES,
    PINS_MAX_BYTES = 64 * 1024 * 1024,
};

#define PINS_PRIVATE_VERSION (UINT64_C(1) << 63) /* plus the ID of the handle */

struct pin;

/* All zero: the descriptor has none. */
struct view {
    bool active;
    struct multimap_link of_thread, of_process;
    struct process reader;
    uint64_t version;
    uint64_t size_bytes;
    uint64_t read_start; /* of the previous read */
    uint64_t read_end;
    struct pin *pin; /* NULL: there was no room */
};

struct pins {
    struct map map; /* by inode number */
    size_t bytes;
    struct multimap by_thread;  /* views; by the descriptor table if the thread is unknown */
    struct multimap by_process; /* the same views */
    void (*changed)(struct view *view); /* or NULL */
};

void pins_init(struct pins *pins);
void pins_close(struct pins *pins);

/*
 * `reader` has read `bytes` at offset 0 of this version. `data` is the whole of it, or NULL. False
 * if the view has no copy.
 */
bool pins_look_at(struct pins *pins, struct view *view, struct process reader,
                  const struct store_attr *attr, size_t bytes, const void *data);

/*
 * Serves a read from the view: bytes into `out`, their number in *got. False: the store is to be
 * asked, and if the view is still active, only its version will do.
 */
bool pins_read(struct pins *pins, struct view *view, uint64_t offset, size_t bytes, void *out,
               size_t *got);

/* The store has served such a read from this version. Until then, repeating it keeps the view. */
void pins_confirm_read(struct pins *pins, struct view *view, uint64_t version, uint64_t offset);

/*
 * Replaces a part of the view's content, which then has this private version. Without room for a
 * copy of its own, its next read fails.
 */
void pins_patch(struct pins *pins, struct view *view, uint64_t version, uint64_t offset,
                const void *data, size_t bytes);

void pins_drop(struct pins *pins, struct view *view);

/* It loses its copy and its end: each read asks the store, and fails if the file has changed. */
void pins_doubt(struct pins *pins, struct view *view);

/* Drops the views of a process that has taken a lock. */
void pins_drop_all_of(struct pins *pins, struct process process);

/*
 * Drops those that `is_outdated` chooses. It is shown each view of the thread and of its process,
 * some twice, and few others. pins_count_of() says how many that are.
 */
typedef bool pins_filter_fn(const struct view *view, struct process *process, const void *ctx);
void pins_drop_some_of(struct pins *pins, struct process *process, pins_filter_fn *is_outdated,
                       const void *ctx);
size_t pins_count_of(const struct pins *pins, struct process *process);

void pins_save_view(const struct view *view, uint64_t handle, uint64_t ino, struct handover *h);
void pins_restore_view(struct pins *pins, struct view *view, const struct handover_view *record,
                       const void *data, size_t bytes);

#endif
