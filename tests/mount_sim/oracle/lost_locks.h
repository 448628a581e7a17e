/* SPDX-License-Identifier: MIT */
/*
 * lost_locks.h - which descriptors are lost, and which processes are fenced by them.
 *
 * This follows "Fencing" in docs/reference/locks.md. It knows the real process tree and every
 * descriptor's open file, of which the daemon sees only what /proc shows.
 *
 * The two questions depend on each other, since a fenced process loses its other locks too.
 */
#ifndef RAFTFS_MOUNT_SIM_LOST_LOCKS_H
#define RAFTFS_MOUNT_SIM_LOST_LOCKS_H

#include "oracle/lock_lapses.h"

/* An open file whose lock was possibly lost in a lapse. */
struct lost_file {
    const struct open_record *file;
    const struct lapse *lapse;
    uint64_t certain_us; /* since when that is certain; or NEVER */
};

extern struct array lost_files;

#define lost_files_for_each(lost) array_for_each (const struct lost_file, lost, &lost_files)

/* After lapses_derive(). */
void lost_locks_derive(void);

/* Whether the open file's lock was lost by the end of the span; if CERTAINLY, by its beginning. */
bool file_is_lost(const struct open_record *file, struct span span, enum certainty how);

/* Whether the hold has kept other owners out throughout the span. */
bool hold_excludes(const struct hold *hold, struct span span);

/* Whether it may have done so at some time, for a call on that node; -1 stands for any. */
bool hold_may_exclude(const struct hold *hold, int node, struct span span);

/* Whether the process has a lost descriptor itself. */
bool process_has_lost(const struct process_record *p, struct span span, enum certainty how);

/* Whether it has one of a sound open file that the daemon cannot tell from a lost one. */
bool process_has_lookalike(const struct process_record *p, struct span span);

/* Whether an open file that looks like this one may exist without a descriptor in its opener. */
bool file_may_have_spare_twin(const struct open_record *file, struct span span);

/* Whether it is outside the daemon's PID namespace, like the opener of an open lost descriptor. */
bool process_is_beside_foreign_holder(const struct process_record *p, struct span span,
                                      enum certainty how);

/* Whether it has a lost descriptor or a lookalike, or an ancestor or the leader of their sessions
 * has. */
bool process_is_fenced(const struct process_record *p, struct span span, enum certainty how);

/* The same, by a lock that may or may not be lost yet. */
bool process_works_under(const struct process_record *p, const struct open_record *file,
                         struct span span, enum certainty how);

#endif
