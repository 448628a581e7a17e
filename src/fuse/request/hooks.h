/* SPDX-License-Identifier: MIT */
/*
 * hooks.h - the calls that go up, from request/ and file/ to the folders above them.
 *
 * Every other call within src/fuse/ goes down (docs/design/architecture.md). mount.c has the table.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REQUEST_HOOKS_H
#define RAFTFS_FUSE_REQUEST_HOOKS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct buf;
struct command;
struct handle;
struct mount;
struct request;
struct store_result;

/* Where a change comes from. */
struct fence_origin {
    struct handle *handle; /* or NULL; stays open until `done` */
    pid_t caller;          /* thread id; 0: there is none, or it is in another PID namespace */
    bool writeback;
    bool deferred;
    bool locks;          /* it is a request for a lock */
    uint64_t doubt_mark; /* when it arrived */
};

/* The change may pass, and needs to name no lease (lock/doubt.h). */
enum { FENCE_BYSTANDER = 1 };

struct hooks {
    /* file/inode.h: how many handles the inode has. */
    uint32_t (*count_opens)(struct mount *m, uint64_t nodeid);

    /* file/kept.h: a query gave ESTALE. True: an orphan has just taken the inode's place. */
    bool (*replace_queried)(struct request *r);

    /* lock/held_locks.h: the lock lease that a change has to name; that lease has ended. */
    uint64_t (*lock_lease)(const struct mount *m);
    void (*end_lock_lease)(struct mount *m, uint64_t lease);

    /* lock/doubt.h: held_locks.doubt_mark, or 0 if the lease is not in doubt. */
    uint64_t (*doubt_mark)(const struct mount *m);

    /* lock/fence.h: calls `done`, at once or later, with 0, FENCE_BYSTANDER or -EIO. */
    void (*check_fence)(struct mount *m, struct fence_origin origin,
                        void (*done)(void *ctx, int status), void *ctx);
    bool (*has_lost_locks)(const struct mount *m);

    /* lock/retained.h: a change of content has succeeded. */
    void (*supersede)(struct mount *m, const struct buf *command,
                      const struct store_result *result);

    /* inotify/answers.h: whether a thread only replays changes; answers its change. */
    bool (*is_replayer)(struct mount *m, pid_t thread);
    void (*answer_replay)(struct request *r, const struct command *command);
};

#endif
