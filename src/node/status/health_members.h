/* SPDX-License-Identifier: MIT */
/*
 * health_members.h - the checks in health.c's list that are about the cluster's members, and the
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

enum health_condition health_no_quorum(const struct health_facts *f, struct text *t);
enum health_condition health_voter_down(const struct health_facts *f, struct text *t);
enum health_condition health_member_lacks_room(const struct health_facts *f, struct text *t);
enum health_condition health_nonvoter_down(const struct health_facts *f, struct text *t);
enum health_condition health_member_corrupt(const struct health_facts *f, struct text *t);
enum health_condition health_member_far_behind(const struct health_facts *f, struct text *t);
enum health_condition health_member_disk(const struct health_facts *f, struct text *t);
enum health_condition health_member_times_out(const struct health_facts *f, struct text *t);
enum health_condition health_voter_catching_up(const struct health_facts *f, struct text *t);
enum health_condition health_wrong_clock(const struct health_facts *f, struct text *t);
enum health_condition health_keys_differ(const struct health_facts *f, struct text *t);
enum health_condition health_upgrade_not_over(const struct health_facts *f, struct text *t);

/* The members' full or stalled disks, but only if they leave no sound majority. */
enum health_condition health_majority_cannot_write(const struct health_facts *f, struct text *t);

#endif
