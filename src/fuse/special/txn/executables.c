/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn/executables.h"

#include "base/thread.h"
#include "fuse/file/handle.h"
#include "fuse/request/request.h"
#include "fuse/special/layer.h"
#include "store/transaction/steps.h"

enum { MOST_LISTED = 1024 }; /* what fits into COMMAND_STEPS_BYTES beside the longest text */

void txn_executables_add(struct mount *m, struct txn_flight *flight, struct array *steps)
{
    debug_assert_thread("loop");
    char inos[MOST_LISTED * sizeof(uint64_t)];
    size_t count = 0;
    struct bytes_writer list = bytes_writer(inos, sizeof(inos));
    list_for_each_entry (const struct inode, inode, &m->files->executed, of_executed) {
        bytes_put_u64(&list, nodeid_ino(inode->link.key));
        if (++count == MOST_LISTED)
            break;
    }
    if (count)
        steps_add(steps, &(struct step){.kind = STEP_EXECUTING,
                                        .argument = {inos, count * sizeof(uint64_t)}});
    flight->queue = &m->special->executables.in_flight;
    list_init(&flight->executions);
    list_push_front(flight->queue, &flight->link);
}

/* Executions wait for all that was in flight when they came, and for nothing newer. */
void txn_executables_answered(struct txn_flight *flight)
{
    if (!list_is_linked(&flight->link))
        return;
    struct txn_flight *older =
        list_entry(list_next(flight->queue, &flight->link), struct txn_flight, link);
    list_remove(&flight->link);
    if (older)
        list_splice(&older->executions, &flight->executions);
    waiters_resume(&flight->executions, 0);
}

void txn_executables_open(struct request *r)
{
    struct txn_executables *executables = &r->mount->special->executables;
    struct txn_flight *newest =
        list_entry(list_first(&executables->in_flight), struct txn_flight, link);
    if (newest)
        request_park(r, &newest->executions, flow_resume);
    else
        flow_resume(r);
}
