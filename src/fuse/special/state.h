/* SPDX-License-Identifier: MIT */
/* state.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_SPECIAL_STATE_H
#define RAFTFS_FUSE_SPECIAL_STATE_H

#include "fuse/special/event_file.h"
#include "fuse/special/txn_admission.h"
#include "fuse/special/txn_executables.h"

struct special_room {
    bool hidden;                         /* from listings of the root */
    struct list files;                   /* that are open */
    struct history_name **history_names; /* history_names.c's */
    uint32_t txn_nodeid_uid;             /* for which counters.txn_nodeid was looked up */
    bool txn_nodeid_is_free;
    struct txn_executables executables;
    struct txn_admission admission;
    struct events events;
};

static inline void special_room_init(struct special_room *room, bool hidden)
{
    room->hidden = hidden;
    list_init(&room->files);
    list_init(&room->executables.in_flight);
    txn_admission_init(&room->admission);
    event_file_init(&room->events);
}

#endif
