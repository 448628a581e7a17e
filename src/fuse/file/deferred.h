/* SPDX-License-Identifier: MIT */
/*
 * deferred.h - truncations and creations that wait for the first write of their handle.
 *
 * `echo value > key` is open(O_TRUNC or O_CREAT), and then a write. Replicated as they come, they
 * would show everybody an empty file in between. So the open replicates nothing: the handle keeps
 * the change, and its first write carries it in the same command. deferred.c says when it is
 * committed without a write, and who waits for that.
 *
 * Every operation passes deferred_hold() before it looks at an inode or changes it, and
 * deferred_hold_name() before it looks at a name. True means that the request is held: it goes on
 * at `again`, which asks again, or has gone on already.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_DEFERRED_H
#define RAFTFS_FUSE_DEFERRED_H

#include "fuse/file/handle.h"
#include "fuse/request/request.h"

/* What a request is about to do with an inode. */
enum deferred_need {
    DEFERRED_READ,   /* GETATTR, READ: of what is there now */
    DEFERRED_LOOK,   /* LOOKUP, OPEN: as one who was not there before */
    DEFERRED_CHANGE, /* SETATTR, a WRITE of another handle: behind what is pending */
};

/* ---- Opening ---- */

/* The handle was opened O_WRONLY|O_TRUNC by `uid`, on an inode whose data has this version. */
void deferred_truncation(struct handle *handle, uint64_t version, uint32_t uid);

/*
 * The handle was opened to create `name` in `parent`, and is that of the number attr->ino. `flags`
 * are open(2)'s, `mode` is the command's; `attr` is shown until it is there. Takes the caller's
 * groups over.
 */
void deferred_creation(struct handle *handle, uint64_t parent, const char *name, int flags,
                       uint32_t mode, const struct command_caller *caller,
                       const struct store_attr *attr);

/* ---- Waiting ---- */

bool deferred_hold(struct request *r, enum deferred_need need, uint64_t ino, request_fn *again);

/* For a creation of `name` in `parent`; with "", of any name there. */
bool deferred_hold_name(struct request *r, uint64_t parent, const char *name, request_fn *again);

/*
 * What GETATTR shows: an inode that is not there yet (status is -ESTALE) as it will be; an empty
 * file to those who have truncated it, whom lseek(SEEK_END) would otherwise send behind a hole. To
 * others a pending truncation stays hidden. *unsure: only caller_writes_to() tells which of them
 * the caller is.
 */
int deferred_overlay(struct request *r, uint64_t ino, int status, struct store_attr *attr,
                     bool *unsure);

/* ---- A write ---- */

/*
 * The handle is about to write. Unless held, *command (a complete COMMAND_WRITE) becomes one that
 * also does what is pending; then r->carries is set, the command's pointers stay valid until
 * deferred_written(), and that must follow.
 */
bool deferred_hold_write(struct request *r, struct command *command, request_fn *again);
void deferred_written(struct handle *handle, int status, const struct store_result *result);

/* ---- fsync, close ---- */

/* True if the request is held until the commit; it fails with that, or goes on at `then`. */
bool deferred_hold_commit(struct request *r, request_fn *then);

/*
 * FLUSH by a caller who has no other descriptor: the same for what was never written. What has
 * failed already is not tried again.
 */
bool deferred_hold_close(struct request *r, request_fn *then);

/* Whether that would hold a request of this handle. */
bool deferred_concerns_close(const struct handle *handle);

/* RELEASE: closes the handle, now or once its change is committed. */
void deferred_release(struct handle *handle);

/* The open has failed, or was never answered: closes the handle; nothing was asked for. */
void deferred_abandon(struct handle *handle);

/* The mount goes: commits whatever is pending; it counts as running until then. */
void deferred_commit_all(struct mount *m);

#endif
