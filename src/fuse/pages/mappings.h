/* SPDX-License-Identifier: MIT */
/*
 * mappings.h - locks order access through shared mappings, too.
 *
 * Before a holder releases or weakens a lock, the dirty pages of all mapped files are
 * written back. Before a new holder goes on, the pages that others have changed are invalidated.
 * Both hold for any file, not only the locked one: `flock lock` often guards another.
 *
 * Only /proc/PID/maps knows which files the holder itself has mapped, and that may block
 * (caller/caller.h). So the pages of every file that is open with O_RDWR are written back and
 * dropped, if it has gained any since the last release. An idle file costs nothing.
 *
 * Shared memory (store/locks/shm_names.h) is left alone: it is one node's at a time, and SQLite
 * would pay for its writeback at every transaction.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_PAGES_MAPPINGS_H
#define RAFTFS_FUSE_PAGES_MAPPINGS_H

#include "formats/handover.h"
#include "fuse/request/request.h"

struct inode;

/*
 * The caller may be about to release a lock of r->handle: the flow resumes once its pages are
 * written back. A failure is for msync(2) or close(2) to report. In the last moments of a stop none
 * can be written back, and the request fails with ENOTCONN.
 */
void mappings_write_back(struct request *r);

/*
 * r->handle has got a lock: the flow resumes once no page is stale. r->result.attr is the file's,
 * and has no number if that is unknown.
 */
void mappings_refresh(struct request *r);

/*
 * Whether the reader of a new descriptor may find dirty pages. Before Linux 6.6 every open drops
 * them: there they also serve read(2), which would drop them anyway.
 */
[[nodiscard]] bool mappings_may_be_dirty(const struct inode *inode, uint64_t nodeid);

/* The kernel is reading a page of the file. Before inode_note_paged(). */
void mappings_note_page_read(const struct inode *inode);

/*
 * Before an OPEN is answered: the flow resumes once the pages from the file's earlier use are gone.
 * Nothing has kept them current, and sendfile(2) would read them. The daemon drops them itself,
 * because it cannot tell when the kernel has done so for an open.
 */
void mappings_drop_old_pages(struct request *r);

/*
 * FOPEN_KEEP_CACHE, for the reply to an OPEN that has found that version. A direct read(2) into a
 * mapping pins its pages, and no request shows which. If the kernel drops one meanwhile, the data
 * goes to a page of no file. An open drops pages only when its thread runs again (fuse_open), and
 * by then the file may be mapped. So no open drops any, unless some may be stale.
 */
[[nodiscard]] bool mappings_survive_open(const struct request *r, uint64_t version);

/* Its fields in the record of an inode (continuity/handle_handover.h). */
void mappings_save_inode(const struct inode *inode, struct handover_inode *record);
void mappings_restore_inode(struct inode *inode, const struct handover_inode *record);

#endif
