/* SPDX-License-Identifier: MIT */
/*
 * loss_reports.h - records that a caller has got EIO for a loss, but only after the reply.
 *
 * Most such errors are given once (loss.h). If the record (loss_record.h) had one before the kernel
 * has, a crash in between would use it up: the next daemon repeats an fsync, which would succeed.
 * In this order, a crash can only repeat an error.
 *
 * A verdict is followed by its reply without a wait, so the reports belong to the next reply.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_LOSS_REPORTS_H
#define RAFTFS_FUSE_BUFFER_LOSS_REPORTS_H

#include "fuse/buffer/layer.h"
#include "fuse/buffer/loss_record.h"

struct loss_report {
    uint64_t volume, at_us; /* of its loss */
    pid_t id;
    uint64_t told_us;
};

/* The loss will count as reported. Unless `told_us` is 0, it goes to loss_record_put() too. */
void loss_reports_add(struct buffer *b, const struct ledger_loss *loss, pid_t id, uint64_t told_us);

#endif
