/* SPDX-License-Identifier: MIT */
/*
 * loss_processes.h - finds the processes that had a file open or mapped at a loss (loss.h), and
 * takes the victims' locks.
 *
 *     the volume's old handles -> a scan (fence/process_scan.h) -> locks are lost -> callers go on
 *
 * A process has an old handle if /proc shows that, or if it closes one. The descriptor leaves /proc
 * before FLUSH is sent, which may wait for the inode's lock until after the survey. Where /proc
 * does not tell, the opener has it.
 *
 * All locks through old handles are lost, and elsewhere those that a victim has taken, or shares
 * by a flock(2) descriptor. Their holders are fenced as after any lost lock (fence/fence.h). So are
 * the pages of a file that an old handle may have mapped.
 *
 * One survey runs at a time, for all losses that precede it. It counts as running (mount_state.h).
 * If the daemon ends first, the next one repeats it.
 *
 * Thread: the loop's.
 */
#ifndef RAFTFS_FUSE_BUFFER_LOSS_PROCESSES_H
#define RAFTFS_FUSE_BUFFER_LOSS_PROCESSES_H

#include "fuse/buffer/layer.h"
#include "fuse/buffer/loss_record.h"
#include "fuse/buffer/queue.h"
#include "fuse/request/last_walk.h"

struct survey;

/* A mount has it from its first loss on. */
struct losses {
    struct buffer *buffer;
    uint64_t noted_us;            /* clock_mono_us() at the last one, or at the end of its survey */
    struct survey *running;       /* or NULL */
    struct survey *next;          /* likewise */
    struct timer sweep;           /* loss_sweep.c */
    struct map job_members;       /* loss_jobs.c */
    struct map removals;          /* likewise */
    int64_t stamp;                /* likewise: the leader's time at the last loss, or later */
    struct timer directory_sweep; /* loss_directories.c */
    struct walk lookups;          /* loss_paths.c: the clock_boot_us() of each thread's last */
    struct array reports;         /* loss_reports.c */
    struct loss_record record;    /* use losses_record() */
    struct ledger_losses own;     /* its kept part, without a ledger */
};

/* The mount may close its ledger first. */
static inline struct loss_record *losses_record(const struct buffer *b)
{
    b->losses->record.kept = b->mount->ledger ? &b->mount->ledger->head->losses : &b->losses->own;
    return &b->losses->record;
}

/* Whether a caller has to wait for its verdict. The tick runs afterwards. */
static inline bool loss_processes_are_unknown(const struct buffer *b)
{
    return b->losses && b->losses->running;
}

static inline bool loss_concerns(const struct ledger_loss *loss, uint32_t volume)
{
    return volume == BUFFER_ANY_VOLUME || loss->volume == volume;
}

/* When a caller's process started. 0: unknown, as in execve(2), where /proc may block. */
uint64_t loss_start_of(pid_t thread);

/* A new loss makes the handles old that its volume has now. `queue`: the lost one, or NULL. */
void loss_processes_find(struct buffer *b, struct ledger_loss *loss, const struct queue *queue,
                         bool is_new);

/* An earlier daemon has surveyed the loss, but the FLUSH of an old handle may still come. */
void loss_processes_inherit_handles(struct buffer *b, const struct ledger_loss *loss);

/* From now on, the record's processes are forgotten once they have exited (loss_sweep.c). */
void loss_sweep_start(struct buffer *b);

#endif
