/* SPDX-License-Identifier: MIT */
#include "fuse/special/txn_executables.h"

#include "fuse/file/handle.h"
#include "fuse/request/request.h"
#include "store/apply/steps.h"

enum { MOST_LISTED = 1024 }; /* what fits into COMMAND_STEPS_BYTES beside the longest text */

/* Each file is listed for the first of its handles that executes it. */
static bool is_listed(const struct handle *handle)
{
    if (!handle_executes(handle) || nodeid_is_own(handle->nodeid))
        return false;
    const struct handle *first = LIST_FIRST(&handle->inode->handles);
    while (!handle_executes(first))
        first = LIST_NEXT(first, of_inode);
    return first == handle;
}

void txn_executables_add(struct mount *m, struct txn_flight *flight, struct array *steps)
{
    char inos[MOST_LISTED * sizeof(uint64_t)];
    size_t count = 0;
    struct bytes_writer list = bytes_writer(inos, sizeof(inos));
    for (const struct handle *h = m->executables.none ? NULL : m->handles; h; h = h->next)
        if (count < MOST_LISTED && is_listed(h)) {
            bytes_put_u64(&list, handle_ino(h));
            count++;
        }
    m->executables.none = count == 0;
    if (count)
        steps_add(steps, &(struct step){.kind = STEP_EXECUTING,
                                        .argument = {inos, count * sizeof(uint64_t)}});
    flight->in_flight = true;
    TAILQ_INIT(&flight->executions);
    LIST_INSERT_HEAD(&m->executables.in_flight, flight, link);
}

/* Executions wait for all that was in flight when they came, and for nothing newer. */
void txn_executables_answered(struct txn_flight *flight)
{
    if (!flight->in_flight)
        return;
    struct txn_flight *older = LIST_NEXT(flight, link);
    flight->in_flight = false;
    LIST_REMOVE(flight, link);
    for (struct waiter *w; older && (w = TAILQ_FIRST(&flight->executions));) {
        waiter_remove(w);
        waiters_add(&older->executions, w);
    }
    waiters_resume(&flight->executions, 0);
}

void txn_executables_open(struct request *r, request_fn *then)
{
    struct txn_executables *executables = &r->mount->executables;
    struct txn_flight *newest = LIST_FIRST(&executables->in_flight);
    executables->none = false;
    if (newest)
        request_park(r, &newest->executions, then);
    else
        then(r);
}
