/* SPDX-License-Identifier: MIT */
/*
 * health_members.h - the rows of health.c's table that are about the cluster's members, and the
 * words that both files use. Pure; any thread.
 */
#ifndef RAFTFS_NODE_STATUS_HEALTH_MEMBERS_H
#define RAFTFS_NODE_STATUS_HEALTH_MEMBERS_H

#include "node/status/health.h"

/* A time as people say it: only its largest unit matters. */
void health_add_time(struct text *t, uint64_t ms);

/* That -addr keeps other machines from reaching this node, if it does. */
void health_add_confined(const struct health_facts *f, struct text *t);

/* That this node cannot write its log; f->log_error is set. */
void health_add_log_error(const struct health_facts *f, struct text *t);

/* Each adds its text and returns true if the fault is there. */
bool health_no_quorum(const struct health_facts *f, struct text *t);
bool health_voter_down(const struct health_facts *f, struct text *t);
bool health_member_lacks_room(const struct health_facts *f, struct text *t);
bool health_nonvoter_down(const struct health_facts *f, struct text *t);
bool health_member_corrupt(const struct health_facts *f, struct text *t);
bool health_member_far_behind(const struct health_facts *f, struct text *t);
bool health_member_disk(const struct health_facts *f, struct text *t);
bool health_member_times_out(const struct health_facts *f, struct text *t);
bool health_voter_catching_up(const struct health_facts *f, struct text *t);
bool health_wrong_clock(const struct health_facts *f, struct text *t);
bool health_keys_differ(const struct health_facts *f, struct text *t);
bool health_upgrade_not_over(const struct health_facts *f, struct text *t);

/* The members' full or stalled disks, but only if they leave no sound majority. */
bool health_majority_cannot_write(const struct health_facts *f, struct text *t);

#endif
