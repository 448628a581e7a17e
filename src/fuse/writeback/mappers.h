/* SPDX-License-Identifier: MIT */
/*
 * mappers.h - the locks, on whichever file, whose holders may have stored to a file's mapping.
 *
 * A writeback names no process. So when one fails (failed_pages.h), a lock counts as a *mapper's*
 * if it is on the file itself, or if the process that took it or opened its descriptor
 *
 *   - has opened the file with O_RDWR, or is an ancestor of such an opener: `flock lock program`;
 *   - has a descriptor of that open, or has inherited a mapping; or
 *   - has exited, and such an opener has the locked file open: a program that has daemonized.
 *
 * Any other lock is a *stranger's*. Shared memory (pages/mappings.h) is guarded by its own locks
 * alone. While /proc is asked, a lock is *undecided*. That counts as a scan of the fence
 * (fence/fence.h), so no page is committed meanwhile. If /proc blocks, only other users are
 * strangers.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_WRITEBACK_MAPPERS_H
#define RAFTFS_FUSE_WRITEBACK_MAPPERS_H

#include <stdint.h>

#include "base/map.h"

struct command;
struct handle;
struct inode;

enum mapper_verdict { MAPPER_STRANGER, MAPPER_UNDECIDED, MAPPER_CONFIRMED };

/* A file's. It must outlive its inquiries. */
struct mappers {
    struct inode *inode;
    struct map locks; /* all but strangers', also once they are released */
    uint32_t inquiries;
    bool has_lost_locks; /* for which fenced_handles_find() is due; its user resets it */
    void (*decided)(struct mappers *mappers); /* after the last inquiry */
};

/* Whether a mapping that is not lost may store through the handle. */
bool mappers_may_use(const struct handle *handle);

/* Adds the locks that are held now. */
void mappers_find(struct mappers *mappers);

/* Of the lock that a LOCK or UNLOCK names. */
enum mapper_verdict mappers_verdict(const struct mappers *mappers, const struct command *lock);

/* Whether a lock on that file is or may be a mapper's. */
bool mappers_have_lock_on(const struct mappers *mappers, uint64_t ino);

/*
 * The stores are lost, and so are the locks on other files: each undecided one once it is
 * confirmed.
 */
void mappers_fence(struct mappers *mappers);

/* Forgets the confirmed ones. */
void mappers_clear(struct mappers *mappers);

#endif
