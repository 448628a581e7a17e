/* SPDX-License-Identifier: MIT */
/*
 * deferred.h - truncations that wait for the first write of their handle.
 *
 * `echo value > key` is open(O_TRUNC), and then a write. Replicated as they come, they
 * would be two commands, and a failure of the second would leave the file empty. So the open
 * replicates nothing: the handle keeps the change, and its first write carries it in the same
 * command. deferred.c says when it is committed without a write.
 *
 * Every operation passes deferred_hold() before it looks at an inode or changes it. That is a
 * gate (request/flow.h), as are the other functions with `hold` in their names.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_DEFERRED_H
#define RAFTFS_FUSE_DEFERRED_H

#include "fuse/file/handle.h"
#include "fuse/request/request.h"

/* What a request is about to do with an inode. */
enum deferred_need {
    DEFERRED_LOOK,    /* LOOKUP, OPEN, attributes, a READ for the page cache */
    DEFERRED_CONTENT, /* READ, LSEEK, SEEK_END: a holder must find the file emptied */
    DEFERRED_CHANGE,  /* after what is pending */
};

/* ---- Opening ---- */

/* The handle was opened with O_TRUNC, on this file. Takes the caller's groups over. */
void deferred_truncation(struct handle *handle, const struct store_attr *attr,
                         const struct command_caller *caller);

/* ---- Waiting ---- */

bool deferred_hold(struct request *r, enum deferred_need need, uint64_t ino);

/*
 * For a transaction: the truncations of closed files, and those of `files` whose handles are no
 * newer than `last_handle`. `files` has their numbers, or is NULL.
 */
bool deferred_hold_files(struct request *r, enum deferred_need need, const struct buf *files,
                         uint64_t last_handle);

/* The handles with a deferred change, oldest first. NULL comes before the first and after the last.
 */
struct handle *deferred_next(const struct mount *m, const struct handle *after);

/* A lock's holder is answerable for the handle's change (release_order.h). */
void deferred_precede_unlocks(struct handle *handle);

/* Likewise for the handles up to `last_handle` from which the descriptor may have come. */
struct descriptor;
void deferred_precede_unlocks_by(struct mount *m, const struct descriptor *descriptor,
                                 uint64_t last_handle);

/* What is pending at one moment. */
struct deferred_horizon {
    uint64_t handle_id;
    uint64_t asked_us;
};
struct deferred_horizon deferred_horizon(const struct mount *m);

/*
 * For the changes that precede unlocks, and those of closed files. True: `waiter` is resumed,
 * perhaps at once, with the cluster's error or with 0 to ask again.
 */
bool deferred_await_all(struct mount *m, struct deferred_horizon horizon, struct waiter *waiter);

/* Whether a truncation is pending, so that the file is empty for its holders. */
bool deferred_hides_content(const struct inode *inode);

/* Likewise for the content of that version, which may precede what has overtaken the truncation. */
bool deferred_hides_version(const struct inode *inode, uint64_t version);

/* Whether another handle's change of the same file is being committed. */
bool deferred_commits_other(const struct handle *handle);

/* ---- A write ---- */

/* What a write does besides writing. It begins as zeroes. */
struct deferred_write {
    bool carries; /* its handle's deferred change */
    bool claims;
    bool is_stale;  /* that change was refused for good: it would erase what it has not seen */
    bool took_duty; /* to report that change's failure, which no call had done */
    struct inode *emptied; /* by it; or NULL */
};

/* The handle is about to write `command`, a complete COMMAND_WRITE. */
bool deferred_hold_write(struct request *r, const struct command *command,
                         struct deferred_write *write);

/*
 * Once it is not held: adds the handle's deferred change and its rewrite's part (rewrite_write())
 * to *command, whose pointers stay valid until deferred_end_write().
 */
void deferred_begin_write(struct request *r, struct command *command, struct deferred_write *write);

/* Takes its result, and resumes the requests that it has held. True: it must be sent again. */
bool deferred_end_write(struct handle *handle, struct deferred_write *write, int status,
                        const struct store_result *result);

/*
 * A WRITE of dirty pages is a later change only if the kernel has read pages since the open. Others
 * were on their way by then, and must not outlive the truncation.
 */
void deferred_note_paged(const struct inode *inode);
bool deferred_hold_writeback(struct request *r);

/* ---- fsync, close ---- */

/* Commits the handle's change, also one that failed before. The request fails if that does. */
bool deferred_hold_commit(struct request *r);

/* Likewise for fsync(2), which also commits what its caller has pending through other handles. */
bool deferred_hold_fsync(struct request *r);

/* Whether the last close(2) has anything to commit. A failure that was reported is final. */
bool deferred_concerns_close(const struct handle *handle);

/* Except if a close(2) has reported it. Then each further one commits, but RELEASE does not. */
bool deferred_has_failed_close(const struct handle *handle);

/* The FLUSH that has failed to commit the handle's change is not answered, but served again. */
void deferred_repeat_close(struct handle *handle);

/*
 * RELEASE: ends the handle's rewrite and closes it, now or once its change is committed. Without a
 * FLUSH before it, open(2) has failed after OPEN: a security module allows no truncation, say. So
 * the file is not emptied. An io_uring direct descriptor has no FLUSH either, and defers nothing.
 */
void deferred_release(struct handle *handle);

/* The open has failed, or was never answered: the same, but nothing is committed. */
void deferred_abandon(struct handle *handle);

/* Changes stay pending, with a new deadline. None is being committed. Restored after the handles.
 */
void deferred_save_all(struct mount *m, struct handover *h);
void deferred_restore_all(struct mount *m, const struct handover *h);

#endif
