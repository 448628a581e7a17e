/* SPDX-License-Identifier: MIT */
/*
 * admission.h - admission control: shares the thread that applies the log among those who send
 * commands.
 *
 * The log applies in order, and a committed command must do the same on every member. So costly
 * commands can be limited only before they are proposed. Each has a *ticket*, which waits in its
 * sender's *account*, first in, first out, until all of these hold:
 *
 *     the window   The account's admitted tickets weigh at most ADMISSION_WINDOW, or it has none.
 *                  A weight estimates from above what a command may cost (store/apply/work.h).
 *                  This bounds how long another sender's command queues in the log.
 *     the debt     The time for which its commands did occupy the thread is paid for, by twice as
 *                  much. This leaves half to others. An account in debt has one ticket at a time.
 *                  The time in flight of large commands may count too (bulk.h).
 *     the total    Heavy tickets of all accounts weigh at most two windows, since one user may have
 *                  many IDs. Accounts take turns.
 *
 * An account *overloads* the node once its costly commands, several outstanding at a time, have
 * occupied the thread for seconds. Processor time decides what is costly, so a machine that is
 * merely busy overloads nothing.
 *
 * Pure, except for allocation. One thread at a time.
 */
#ifndef RAFTFS_LOAD_ADMISSION_H
#define RAFTFS_LOAD_ADMISSION_H

#include <stdint.h>

#include "base/list.h"
#include "base/map.h"
#include "load/work.h"

enum {
    ADMISSION_LIGHT = 1 << 13, /* a ticket that weighs more is heavy */
    ADMISSION_WINDOW = 36 * ADMISSION_LIGHT,
};

enum ticket_state { TICKET_NONE = 0, TICKET_WAITING, TICKET_ADMITTED };

/* Embedded in its owner; all zero at first. */
struct ticket {
    enum ticket_state state;
    uint64_t weight; /* set by the owner */
    bool is_retry;   /* likewise: it has waited its turn before, and goes first */
    struct admission_account *account;
    struct list_link link;
};

struct admission_control {
    struct map accounts;
    struct list waiting; /* accounts, in turn */
    struct list idle;    /* accounts that have only a debt */
    uint64_t heavy_weight;
};

void admission_init(struct admission_control *a);
void admission_close(struct admission_control *a); /* without tickets */

/* True: it is admitted. Otherwise admission_next() returns it in time. `sender` is not 0. */
bool admission_ask(struct admission_control *a, struct ticket *ticket, uint64_t sender,
                   uint64_t now_us);

/* Admits a waiting ticket; NULL: none now. Ask after admission_end(), and as time passes. */
struct ticket *admission_next(struct admission_control *a, uint64_t now_us);

static inline bool admission_has_waiters(const struct admission_control *a)
{
    return !list_is_empty(&a->waiting);
}

/* A command of the sender has caused this work. Before its ticket ends, if it has one here. */
void admission_charge(struct admission_control *a, uint64_t sender, struct work work,
                      uint64_t now_us);

/* The command is applied, lost or withdrawn. Accepts a ticket in any state. */
void admission_end(struct admission_control *a, struct ticket *ticket);

/* The sender that overloads the node most; 0: none does. */
uint64_t admission_overloader(const struct admission_control *a, uint64_t now_us);

#endif
