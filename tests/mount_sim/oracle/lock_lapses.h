/* SPDX-License-Identifier: MIT */
/*
 * lock_lapses.h - when a node's locks have lapsed or ended, and which files were taken from it.
 *
 * The log says when a lease has lapsed, and when its node has returned. Whether a file was taken in
 * between is decided here, by the list in docs/reference/locks.md, and not by what the store says.
 *
 *     silent ... doubts ... lapsed ... returned ... known
 */
#ifndef RAFTFS_MOUNT_SIM_LOCK_LAPSES_H
#define RAFTFS_MOUNT_SIM_LOCK_LAPSES_H

#include "oracle/lock_holds.h"

enum lapse_kind {
    LAPSE_BY_FILE, /* the node keeps the files that are not taken */
    LAPSE_ENDED,   /* it keeps none */
    LAPSE_CRASH,   /* likewise, but its daemon has ended, and the log does not matter */
    LAPSE_UNCLEAR, /* it has lost buffered changes, which may cost any lock from then on */
};

struct lapse {
    enum lapse_kind kind;
    int node;
    uint64_t index, returned_index; /* the second is UINT64_MAX if it has not returned */

    uint64_t silent_us;     /* its trouble began */
    uint64_t may_doubt_us;  /* a holder that has unlocked before is not fenced */
    uint64_t must_doubt_us; /* one that has unlocked afterwards is */
    uint64_t lapsed_us;
    uint64_t returned_us; /* its next command has entered the log; or NEVER */
    uint64_t known_us;    /* it has found all that it has lost, and the holders */
};

extern struct array lapses;

#define lapses_for_each(item) array_for_each (const struct lapse, item, &lapses)

/* After holds_derive(). */
void lapses_derive(void);

/* Whether the cluster had the hold when the lease lapsed. */
bool lapse_finds_hold(const struct lapse *lapse, const struct hold *hold);

/* Whether the node has lost that file in this lapse, for a reason other than a fenced process. */
bool lapse_takes(const struct lapse *lapse, const struct open_record *file, enum certainty how);

/* Whether it possibly takes one. */
bool lapse_takes_any(const struct lapse *lapse);

/* Whether the node's locks were lapsed. */
bool lapses_include(int node, struct span span, enum certainty how);

/* Fails if a lease has lapsed although the leader has heard its node within `lock_lease`. */
void lapses_judge(void);

uint64_t lock_lease_us(void);

#endif
