/* SPDX-License-Identifier: MIT */
/*
 * listings.h - where the listing of each open directory ends.
 *
 * A listing leaves out the names that were made after its start (store_list()), or a loop that
 * makes a name for each one that it reads would never end. The position in a listing is the
 * kernel's offset; its end is kept here, from the first READDIR that needs it until a rewind or
 * RELEASEDIR.
 *
 * A later end is never wrong, it only shows more. So an open directory without one takes it when it
 * is read, at any offset. On a mount that was made without handles for directories, and has only
 * been restarted in place since, they share one for each inode.
 *
 * A snapshot never changes, so a directory in one has no end. Instead it holds its snapshot
 * (store/snapshot/browser.h), from OPENDIR to RELEASEDIR. One that an earlier daemon has opened
 * holds nothing, unless the handover says so.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FILE_LISTINGS_H
#define RAFTFS_FUSE_FILE_LISTINGS_H

#include <stdint.h>

struct handover;
struct mount;

/* Of the open directory with this fi->fh. */
uint64_t listings_key(uint64_t nodeid, uint64_t handle);

uint64_t listings_end(struct mount *m, uint64_t key); /* 0: it has none */
void listings_set_end(struct mount *m, uint64_t key, uint64_t end_cookie);
void listings_hold_snapshot(struct mount *m, uint64_t key, uint64_t nodeid);
void listings_forget(struct mount *m, uint64_t key);
void listings_free(struct mount *m);

void listings_save(struct mount *m, struct handover *h);
void listings_restore(struct mount *m, const struct handover *h);

#endif
