/* SPDX-License-Identifier: MIT */
/*
 * topics.h - the parts of the oracle. Each knows some of the contract's promises.
 *
 * The core demands that every error has a cause, and that one order of the calls on files explains
 * their results. A topic supplies causes, amends what that order must contain, and makes checks of
 * its own. All topics judge every run, whichever workload or script it came from.
 */
#ifndef RAFTFS_MOUNT_SIM_TOPICS_H
#define RAFTFS_MOUNT_SIM_TOPICS_H

#include "schedule/history.h"

struct action;

/* Of several topics' answers, the last in this list counts. */
enum fate {
    FATE_AS_RETURNED, /* ETIMEDOUT, EINTR and ECONNABORTED leave a change in doubt */
    FATE_UNKNOWN,     /* a change may or may not be there; what a read has seen is not judged */
    FATE_ABSENT,      /* a change must have no effect, whatever it has returned */
};

/* Any function may be NULL. All but probe() are called after the run, and must not wait. */
struct topic {
    /* Makes further calls once the cluster is at rest (actor_spawn() in schedule/actor.h). */
    void (*probe)(void);

    /* Derives from the history what the functions below need. */
    void (*prepare)(void);

    /* Whether the contract has a cause for this call's error. Return it through excused(). */
    bool (*explains)(const struct call *call);

    /* Whether the topic judges the calls on this path alone, and the core must not. */
    bool (*owns)(const char *path);

    enum fate (*fate)(const struct call *call);

    /* Whether `first`, if it happens at all, must do so before `second` (actions.h). */
    bool (*orders)(const struct action *first, const struct action *second);

    /* Calls fail() if a promise is broken. */
    void (*judge)(void);
};

/* These ask all topics. */
void topics_probe(void);
void topics_prepare(void);
bool topics_explain(const struct call *call);
bool topics_own(const char *path);
enum fate topics_fate(const struct call *call);
bool topics_order(const struct action *first, const struct action *second);
void topics_judge(void);

/* Each is also a row in topics.c. */
extern const struct topic buffered_topic;
extern const struct topic errors_topic;
extern const struct topic files_topic;
extern const struct topic ephemeral_files_topic;
extern const struct topic fence_topic;
extern const struct topic leftovers_topic;
extern const struct topic listings_topic;
extern const struct topic lock_listing_topic;
extern const struct topic lock_truncations_topic;
extern const struct topic locks_topic;
extern const struct topic waits_topic;
extern const struct topic restart_errors_topic;
extern const struct topic restart_gaps_topic;

#endif
