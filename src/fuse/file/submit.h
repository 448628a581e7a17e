/* SPDX-License-Identifier: MIT */
/*
 * submit.h - the one way by which the mount's commands reach the log.
 *
 *     delayed ends are added -> the pause -> the fence -> the log -> [the orphan] -> done
 *
 * run_step() has these as steps, in the manner of request/flow.h. They are no request's flow, since
 * many commands have no request. If there is one, they are its substeps.
 *
 * A *change* is a command that a program has asked for. It names this node's lock lease
 * (fence/fence.h), and takes along the ends of rewrites that are delayed (rewrite_ending.h). The
 * mount's own commands, such as that end or an unlock, do neither.
 *
 * The store refuses a change that may have overtaken an end (store/apply/rewrites.h). It is then
 * sent again at once, which puts it behind that end. If the end is still unconfirmed after the
 * timeout, the change fails with -EROFS. Locks follow no end: they show nothing in the tree.
 *
 * The store also refuses a change whose lease number has ended. A request's then passes the fence
 * again, and is sent under the next number (fence/resend_rules.h).
 *
 * In a buffered volume a change may be answered before it reaches the log (buffer/buffer.h). One
 * that a delegation has refused is sent again after that has ended, or fails with -EROFS at the
 * timeout. A sender that must first see that node's changes repeats it itself.
 *
 * A file that has left the tree lives on as this node's orphan (store/orphans/orphans.h). A
 * change through a descriptor means that very file, so it is applied to the orphan instead.
 *
 * Changes of content can be paused, for one that has to be ordered with all others.
 *
 * A command counts as running (mount_state.h) until its `done` has returned.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_FILE_SUBMIT_H
#define RAFTFS_FUSE_FILE_SUBMIT_H

#include <errno.h>

#include "backend.h"
#include "fuse/request/hooks.h"
#include "fuse/request/waiter.h"
#include "store/apply/command.h"
#include "store/store.h"

/*
 * Runs once, perhaps before the submitting call returns. With a result, the command was applied and
 * `status` is what it came to. Without one, `status` is a negative errno of backend.h, or of the
 * refusal.
 */
typedef void submit_fn(void *ctx, int status, const struct store_result *result);

/* Whether that error means an outage, and not that the cluster has refused the command. */
static inline bool submit_is_outage(int status)
{
    return status == -EROFS || status == -ETIMEDOUT || status == -EINTR;
}

enum submit_target {
    SUBMIT_TREE,           /* a removed file gives -ESTALE */
    SUBMIT_TREE_OR_ORPHAN, /* for what store_orphan_apply() takes, */
    SUBMIT_ORPHAN,         /* as is this: the file is known to be removed */
};

/* What a test does to a change (ops/test_control.h): it times out, applied or not. */
enum submit_fault {
    SUBMIT_FAULT_NONE,
    SUBMIT_FAULT_LANDS,
    SUBMIT_FAULT_LOST,
    SUBMIT_FAULT_NO_SPACE
};

struct submit_options {
    enum submit_target target;
    uint64_t lease;             /* a refusal for it gives -EIO; for a lock -EOWNERDEAD */
    struct fence_origin origin; /* its handle is also that of a claim or an orphan */
    bool passed_fence;          /* already, or it changes nothing */
    bool ignores_pause;         /* it is what the others are paused for */
    bool decides_again;         /* it gets STORE_DELEGATED once that delegation has ended */
    struct request *request;    /* whose fatal signal cancels it, or NULL */
};

/* A mount's. */
struct submit_pause {
    bool is_on;
    uint32_t in_flight;    /* changes of content */
    struct waiter *waiter; /* for the end of those, or NULL */
    struct list held;
};

/* Both copy the command. `change` may be NULL; it can be cancelled until `done` runs. */
void submit(struct mount *m, const struct command *command, submit_fn *done, void *ctx,
            struct backend_change **change);
void submit_change(struct mount *m, const struct command *command,
                   const struct submit_options *options, submit_fn *done, void *ctx);

/* Holds further changes of content back. True: `waiter` is resumed once none is in flight. */
bool submit_pause(struct mount *m, struct waiter *waiter);
void submit_resume(struct mount *m);

#endif
