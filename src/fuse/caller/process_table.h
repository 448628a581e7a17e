/* SPDX-License-Identifier: MIT */
/*
 * process_table.h - what one inquiry has read about processes, their descriptors and mappings.
 *
 * /proc shows a descriptor's file and mode, but not its handle. So each rule that asks whether a
 * process has an open file must infer that. Those rules read nothing but a table, and answer yes,
 * no or unknown. Each caller decides what unknown means for it.
 *
 *     rewrite/descriptor_match.h     has this process a descriptor of that handle?
 *     lock/release_order.h        was this file opened for a lock's holder?
 *     writeback/dying_callers.h   does this process work under that lock?
 *     fence/lost_descriptors.h    has it a descriptor whose lock was lost?
 *     fence/previous_holders.h    has it one of a dead mount?
 *     fence/handle_users.h        which of all processes use that handle?
 *
 * A table is filled on demand from process_source.h, and reads each fact once. So a rule may ask as
 * often as it likes, and gets the same answer. It is no snapshot: facts are as old as the first
 * question for them. A table lasts for one inquiry, and keeps only the files that its filter wants.
 *
 * kcmp(2) tells whether two descriptors came from one open(2), and otherwise orders them. So a
 * process's descriptors of a file are sorted once, and a search among N takes about log N calls.
 *
 * An id may be that of any thread. One that is not positive has no facts and hidden descriptors.
 *
 * Ownership: what a table returns is valid until it is freed, and so must its filter be.
 * Thread: one at a time; see process_source.h.
 */
#ifndef RAFTFS_FUSE_CALLER_PROCESS_TABLE_H
#define RAFTFS_FUSE_CALLER_PROCESS_TABLE_H

#include "fuse/caller/process_source.h"

enum answer { ANSWER_NO, ANSWER_UNKNOWN, ANSWER_YES };

static inline enum answer answer_or(enum answer a, enum answer b)
{
    return a > b ? a : b;
}

struct process_table;

/* For a table that is asked for no descriptors or mappings. */
#define NO_FILES ((struct file_filter){0})

struct process_table *process_table_new(struct file_filter filter);
void process_table_free(struct process_table *t);

/* Its descriptors, mappings and start time are not read, since that has blocked before. */
void process_table_skip(struct process_table *t, pid_t process);
bool process_table_is_skipped(struct process_table *t, pid_t process);

/* ---- Processes ---- */

int64_t process_table_fact(struct process_table *t, pid_t thread, enum process_fact fact);

/* 0 if the thread has exited. */
static inline pid_t process_table_id(struct process_table *t, pid_t thread)
{
    return (pid_t)process_table_fact(t, thread, FACT_PROCESS);
}

/* 0 if it has none, or that is unknown. */
static inline pid_t process_table_parent(struct process_table *t, pid_t thread)
{
    const pid_t parent = (pid_t)process_table_fact(t, thread, FACT_PARENT);
    return parent > 0 ? parent : 0;
}

static inline pid_t process_table_session(struct process_table *t, pid_t thread)
{
    return (pid_t)process_table_fact(t, thread, FACT_SESSION);
}

static inline pid_t process_table_live_thread(struct process_table *t, pid_t thread)
{
    return (pid_t)process_table_fact(t, thread, FACT_LIVE_THREAD);
}

/* It neither exits nor executes another program. */
static inline bool process_table_lives(struct process_table *t, pid_t thread)
{
    return process_table_fact(t, thread, FACT_PHASE) == PROCESS_LIVES;
}

/* Whether it may have started after that time. */
bool process_table_is_younger(struct process_table *t, pid_t process, uint64_t than_us);

/* No process descends from itself. Unknown if the line of its parents breaks off. */
enum answer process_table_descends(struct process_table *t, pid_t process, pid_t ancestor);

/* ---- Descriptors and mappings ---- */

const struct descriptors *process_table_descriptors(struct process_table *t, pid_t thread,
                                                    enum descriptors_range range);

/* The file behind one descriptor, which is read afresh. False if it has no wanted file. */
bool process_table_probe(struct process_table *t, pid_t thread, int number, struct file_id *file);

/*
 * Whether `other` has the same open file as item k of `own`. If so, *at is its index there. Both
 * lists are the table's.
 */
enum answer process_table_shares(const struct descriptors *own, int k,
                                 const struct descriptors *other, int *at);

/* Orders items of the table's lists by inode, by access mode, and then by open file. */
enum file_order process_table_compare(const struct descriptors *a, int i,
                                      const struct descriptors *b, int k);

/* Whether these items of the table's lists are known to be different open files. */
bool process_table_differs(const struct descriptors *a, int i, const struct descriptors *b, int k);

/* Whether an earlier item of the table's list is known to be the same open file as item k. */
bool process_table_is_duplicate(const struct descriptors *own, int k);

const struct maps *process_table_maps(struct process_table *t, pid_t thread);

#endif
