/* SPDX-License-Identifier: MIT */
/*
 * busy.h - one call at a time for each volume or target.
 *
 * A caller that has timed out repeats its call while the first still waits for the mount. The
 * repetition fails with ABORTED, so it neither overtakes the first nor takes up a thread. Drivers
 * on other hosts are kept apart by the conditions in claim.c. Any thread.
 */
#ifndef RAFTFS_CSI_BUSY_H
#define RAFTFS_CSI_BUSY_H

#include "base/list.h"
#include "csi/reply.h"

/* Calls exclude each other if both kind and name are equal. */
enum busy_kind { BUSY_VOLUME, BUSY_TARGET, BUSY_USAGE, BUSY_SINGLE_WRITER };

struct busy {
    struct list_link link;
    enum busy_kind kind;
    const char *name;
};

/* After a success, `busy` and `name` must last until busy_leave(). */
bool busy_enter(struct busy *busy, enum busy_kind kind, const char *name, struct reply *reply);
void busy_leave(struct busy *busy);

#endif
