/* SPDX-License-Identifier: MIT */
/*
 * flow.h - runs an operation that may wait as a list of named steps.
 *
 * A *flow* is an enum of steps and one function with a switch, which reads from top to bottom:
 *
 *     switch ((enum example_step)step) {
 *     case EXAMPLE_FENCE:
 *         fence_check_request(r);
 *         return FLOW_WAITS;
 *     case EXAMPLE_DEFERRED:
 *         flow_retry_at(r, EXAMPLE_DEFERRED);
 *         return flow_wait_if(deferred_hold(r, DEFERRED_CHANGE, r->ino));
 *     case EXAMPLE_WRITEBACK:
 *         return flow_wait_if(coherence_hold(r, extent));
 *     ...
 *
 * There are two kinds of wait, and either may fail the request instead:
 *
 * - Most end in flow_resume(), and the flow goes on with the next step.
 * - A *gate* takes no callback, has `hold` in its name, and returns true if the request must wait.
 *   That ends in flow_retry(), and the flow goes back to the step that flow_retry_at() has named
 *   last, or to the one at which it has started. So all gates from there on are asked again, and
 *   the request passes only when none of them holds it.
 *
 * A wait may end, and so may the request, before the call that begins it returns. So that call is
 * the last thing that a step does with the request. What later steps need is in the request.
 *
 * The waits that other code uses too, such as request_ask(), are told where to go on. A flow passes
 * them flow_resume or flow_retry.
 *
 * A step may call code that has several waits, as propose() does. That code names each as a
 * *substep*, which `health:` shows in place of the step.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_REQUEST_FLOW_H
#define RAFTFS_FUSE_REQUEST_FLOW_H

struct request;
struct store_result;

/* What a step returns, unless that is the step to run next. */
enum {
    FLOW_NEXT = -1,  /* the following one */
    FLOW_WAITS = -2, /* it has begun a wait, so the request may be gone */
    FLOW_ENDED = -3, /* the request is answered, or belongs to another flow */
};

struct flow {
    const char *name;
    const char *const *step_names; /* for `health:`, as what a request in that step waits for */
    void (*loop)(struct request *r, int step); /* calls flow_loop() */
};

/* A request's. */
struct flow_state {
    const struct flow *flow; /* NULL: it has none */
    int step;
    int retry_step;
    int unreached_step;
    const char *substep; /* or nullptr */

    /* What the awaited command came to, as submit_fn has it. The result lasts until a wait. */
    int status;
    const struct store_result *result;
};

/* Each of these runs steps until the request waits or has ended. */
void flow_start(struct request *r, const struct flow *flow, int step);
void flow_resume(struct request *r);
void flow_resume_changed(struct request *r, int status, const struct store_result *result);
void flow_retry(struct request *r);

void flow_retry_at(struct request *r, int step);

/*
 * If no quorum answers the request's next barrier, it goes on at `step` instead of failing. That
 * may be a later step's barrier, if this one needs none.
 */
void flow_if_unreached(struct request *r, int step);

static inline int flow_wait_if(bool is_held)
{
    return is_held ? FLOW_WAITS : FLOW_NEXT;
}

/* Calls request_reply(), and returns FLOW_ENDED. */
int flow_reply(struct request *r, int status);

/* The name lasts until the flow goes on. nullptr: the step's own applies again. */
void flow_name_substep(struct request *r, const char *name);

/* That of the substep, if there is one. NULL: it has no flow. */
const char *flow_step_name(const struct request *r);

/* The simulator's, to count and trace; otherwise NULL. A test build calls it before each step. */
extern void (*flow_observer)(const struct request *r);

/*
 * Runs steps from this one on; `state` is the request's. Each flow has its own copy of this loop,
 * so that going from one step to the next costs a jump and not a call.
 */
__attribute__((always_inline)) static inline void
flow_loop(struct request *r, struct flow_state *state, int step,
          int (*run_step)(struct request *r, int step))
{
    for (;;) {
        state->step = step;
#ifdef RAFTFS_HOOKS
        if (flow_observer)
            flow_observer(r);
#endif
        const int next = run_step(r, step);
        if (next == FLOW_WAITS || next == FLOW_ENDED)
            return;
        step = next == FLOW_NEXT ? step + 1 : next;
    }
}

#endif
