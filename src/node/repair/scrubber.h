/* SPDX-License-Identifier: MIT */
/*
 * scrubber.h - when this node's store is scrubbed (store/scrub.h), and with what result.
 *
 * A background scrub is due one interval after the last scrub ended, and uses at most a twentieth
 * of one thread's time. A requested scrub runs at full speed. Requests are numbered: a round. A
 * round is answered only by a scrub that started after it was requested.
 *
 * The last result and its time are kept in DIR/scrub, so a restart neither resets the schedule nor
 * clears a finding.
 *
 * Threads: one of its own scrubs; the functions are for any thread, and never wait for the disk.
 */
#ifndef RAFTFS_NODE_REPAIR_SCRUBBER_H
#define RAFTFS_NODE_REPAIR_SCRUBBER_H

#include "node/repair/scrub_state.h"
#include "store/store.h"

struct scrubber;

struct scrubber_options {
    struct store *store;
    const char *data_dir; /* outlives the scrubber */
    uint64_t incarnation;
    uint64_t interval_ms; /* 0: only on request */
    void *ctx;
    void (*on_result)(void *ctx); /* on the scrubber's thread */
};

struct scrubber *scrubber_open(const struct scrubber_options *options);
void scrubber_close(struct scrubber *scrubber);

/* Does nothing if this round or a later one has been requested before. */
void scrubber_request(struct scrubber *scrubber, uint64_t round);

/* A verified snapshot has replaced the store. */
void scrubber_store_replaced(struct scrubber *scrubber);

struct scrub_state scrubber_state(struct scrubber *scrubber);

#endif
