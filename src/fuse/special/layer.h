/* SPDX-License-Identifier: MIT */
/* layer.h - this folder's part of a mount (mount_state.h). */
#ifndef RAFTFS_FUSE_SPECIAL_LAYER_H
#define RAFTFS_FUSE_SPECIAL_LAYER_H

#include "fuse/special/event_file.h"
#include "fuse/special/txn/admission.h"
#include "fuse/special/txn/executables.h"

struct special_layer {
    struct mount *mount;
    bool hidden;               /* from listings of the root */
    struct list files;         /* that are open */
    struct list polled_events; /* those of them that poll(2) waits for */
    struct list polled_others;
    struct history_name **history_names; /* history_names.c's */
    uint32_t txn_nodeid_uid;             /* for which counters.txn_nodeid was looked up */
    bool txn_nodeid_is_free;
    struct txn_executables executables;
    struct txn_admission admission;
    struct events events;
};

static inline void special_layer_init(struct special_layer *layer, bool hidden)
{
    layer->hidden = hidden;
    list_init(&layer->files);
    list_init(&layer->polled_events);
    list_init(&layer->polled_others);
    list_init(&layer->executables.in_flight);
    txn_admission_init(&layer->admission);
    event_file_init(&layer->events);
}

#endif
