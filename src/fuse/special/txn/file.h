/* SPDX-License-Identifier: MIT */
/*
 * file.h - a descriptor of .raft/txn: one transaction (store/transaction/transaction.h).
 *
 *     WRITEs -> text.h -> `commit` -> commit.h -> the kernel's caches are invalidated
 *            -> the WRITE returns the outcome -> READs
 *
 * The text of a transaction that changes nothing may also come by ioctl(2), which a read-only mount
 * allows (formats/txn_limits.h).
 *
 * An error is final, and each later write returns it. Unless root has opened the file, every writer
 * must have the opener's ids, or a set-user-ID program could be made to print a transaction.
 *
 * Text and results count against the opener's allowance (user_allowance.h). Results beyond it fail
 * a transaction that only reads; one that has changed something succeeds, and its READs fail.
 *
 * Reads have a cursor of their own, since the writes have advanced the file offset. The offset
 * matters only if it has moved back into the previous read, as after bash's `read`.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_TXN_FILE_H
#define RAFTFS_FUSE_TXN_FILE_H

#include <fuse_lowlevel.h>

struct handle;
struct handover;
struct mount;
struct txn_file;

struct txn_file *txn_file_open(struct mount *m, uid_t uid, gid_t gid); /* the opener's */
void txn_file_close(struct txn_file *file);                            /* NULL is allowed */

/* All reply. */
void txn_file_write(fuse_req_t req, const char *data, size_t bytes,
                    const struct fuse_file_info *fi);
void txn_file_ioctl(fuse_req_t req, fuse_ino_t nodeid, unsigned command, void *argument,
                    struct fuse_file_info *fi, unsigned flags, const void *in, size_t in_bytes,
                    size_t out_bytes); /* of any file */
void txn_file_read(struct txn_file *file, fuse_req_t req, uint64_t offset, size_t bytes);

void txn_file_save(const struct handle *handle, struct handover *h);
void txn_file_restore_all(struct mount *m, const struct handover *h);

#endif
