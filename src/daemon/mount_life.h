/* SPDX-License-Identifier: MIT */
/*
 * mount_life.h - how a member or a client gets its mount, and how it parts with it.
 *
 *     from                                   to
 *     a new mount                            an unmount
 *     a keeper, as after a crash             a keeper, as in a crash (fuse/keeper/takeover.h)
 *     the predecessor, by exec               the successor, by exec (successor.h)
 *     the predecessor's deposit              a deposit (fuse/keeper/planned_stop.h)
 *
 * mount_life.c has the table of states. A member with -nomount passes through them with a NULL
 * mount. A member that resynchronizes has several runs, with mount_life_abandon() between them.
 *
 * Thread: the main one. The loop may read the state once it has been told to stop.
 */
#ifndef RAFTFS_DAEMON_MOUNT_LIFE_H
#define RAFTFS_DAEMON_MOUNT_LIFE_H

#include "daemon/node_options.h"
#include "fuse/mount.h"

enum life_state {
    LIFE_NONE,      /* this daemon has no mount; a keeper may have one */
    LIFE_INHERITED, /* the predecessor's handover has come by exec, */
    LIFE_WITHDRAWN, /* or from its deposit */
    LIFE_SERVING,
    LIFE_RESTARTING, /* the mount is suspended for exec, */
    LIFE_DEPOSITING, /* or for a deposit */
    LIFE_LEFT,       /* it has ended, or lingers without a deposit */
    LIFE_STATES
};

/* One for each process. All zero at first. */
struct mount_life {
    enum life_state state;
    const struct node_options *options;
    struct handover predecessor; /* freed once it is restored */
    struct handover successor;   /* the caller's own records at first, */
    size_t own_bytes;            /* of this size */
    struct ledger *deposit;      /* in LIFE_WITHDRAWN */
    struct ledger *given_up;     /* of a lingering mount, until a new one has its queues */
    enum mount_unsent unsent;    /* at the last stop */
};

/* NULL: there is none, or it is restored. */
static inline struct handover *mount_life_predecessor(struct mount_life *life)
{
    return life->predecessor.records.bytes ? &life->predecessor : NULL;
}

/* Then the caller saves its state in life->successor, and keeps DIR/lock. */
static inline bool mount_life_is_suspended(const struct mount_life *life)
{
    return life->state == LIFE_RESTARTING || life->state == LIFE_DEPOSITING;
}

/* Once both handovers are filled in. */
void mount_life_init(struct mount_life *life, const struct node_options *options);

/* Looks for a deposit: with DIR/lock, before anything else there is opened. A member's key is 0. */
void mount_life_withdraw(struct mount_life *life, uint64_t key);

struct mount_options mount_life_options(const struct mount_life *life, uv_loop_t *loop,
                                        struct inbox *inbox, const struct backend *backend);

/*
 * Before the loop runs, and so before anything is applied: goes on with the predecessor's mount or
 * a keeper's. Once it runs, mount_life_resume() follows; or after false, mount_life_open().
 */
bool mount_life_restore(struct mount_life *life, struct mount *_Atomic *slot,
                        const struct mount_options *options);
void mount_life_resume(struct mount_life *life, struct mount *mount,
                       const struct mount_options *options);

/* As mount_open(), while the store is in use. */
int mount_life_open(struct mount_life *life, struct mount *_Atomic *slot,
                    const struct mount_options *options, char why[MOUNT_WHY_BYTES]);

/*
 * Runs the preflight, and suspends the mount. `formats` and `reread` may be NULL. False: the
 * failure is noted, and the mount serves on.
 */
bool mount_life_restart(struct mount_life *life, struct mount *mount, struct store *store,
                        const struct handover_formats *formats,
                        const struct handover_reread *reread);

enum life_stop {
    LIFE_STOP_SOUND,
    LIFE_STOP_UNSOUND, /* no successor could continue this run */
    LIFE_STOP_FAULT,   /* likewise, and the mount lingers also without -o stop=linger */
    LIFE_STOP_REMOVAL, /* the mount never lingers: other members' programs may have taken over */
};

void mount_life_stop(struct mount_life *life, struct mount *mount, enum life_stop stop);

/* This run has no successor. A mount that is in either handover ends, or lingers. */
void mount_life_abandon(struct mount_life *life);

/*
 * Once the store is closed. If the mount is suspended, it executes the successor or exits. Returns
 * the exit status, which is not 0 if the stop has dropped buffered changes.
 */
int mount_life_finish(struct mount_life *life, int exit_status);

#endif
