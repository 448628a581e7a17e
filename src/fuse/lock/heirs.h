/* SPDX-License-Identifier: MIT */
/*
 * heirs.h - lock holders that store through a mapping which they have inherited.
 *
 * A page is judged by the opener of its handle (fence.h, doubt.h). But that process may only have
 * mapped the file and forked workers, each of which opens and takes the lock itself. A worker
 * whose lock is lost or doubted is an *heir* of the handle.
 *
 * Thread: the loop's, except heirs_find(), which reads /proc in an inquiry.
 */
#ifndef RAFTFS_FUSE_LOCK_HEIRS_H
#define RAFTFS_FUSE_LOCK_HEIRS_H

#include <stdbool.h>

#include "base/array.h"

struct handle;
struct mount;

/* All zero at first. */
struct heirs {
    struct array holders; /* of pid_t */
    struct array handles;
};

/* Adds a handle that may be mapped. `in_doubt`: doubted locks count as lost. */
void heirs_add(struct heirs *heirs, struct handle *handle, bool in_doubt);

/* Whether any of them has an heir. */
bool heirs_find(struct heirs *heirs);

/* Fences those that have one. */
void heirs_fence(const struct heirs *heirs, struct mount *m);

void heirs_free(struct heirs *heirs);

#endif
