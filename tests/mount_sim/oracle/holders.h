/* SPDX-License-Identifier: MIT */
/* holders.h - whether the daemon takes a caller for one that has the descriptor of an open file. */
#ifndef RAFTFS_MOUNT_SIM_HOLDERS_H
#define RAFTFS_MOUNT_SIM_HOLDERS_H

#include "schedule/history.h"

/* The caller's process has had one before the call's end. */
bool holder_may_be(const struct call *call, const struct open_record *file);

/* It has one throughout the call, and nothing hides that. The opener's other threads are none. */
bool holder_surely_is(const struct call *call, const struct open_record *file);

/* The process has one throughout these moments. */
bool holder_keeps(const struct process_record *process, const struct open_record *file,
                  struct moment from, struct moment until);

/* A write through it has begun before that moment. */
bool holder_has_written(const struct open_record *file, struct moment by);

/* A write through it overlaps the call. */
bool holder_writes_during(const struct open_record *file, const struct call *call);

/* Another node may have made the open's file, and have been rewriting it, by the call's end. */
bool holder_has_rival_creator(const struct call *open, const struct call *call);

/* A killed creator's node may not learn which file has its claim. Only the leader ends that. */
bool holder_has_left_claim(const struct call *call);

/* When its last descriptor was closed; NOT_YET if it never was. */
struct moment holder_last_gone(const struct open_record *file);

#endif
