/* SPDX-License-Identifier: MIT */
/* status_state.h - the state of status/. All zero at first, except `fleet`. */
#ifndef RAFTFS_NODE_STATUS_STATUS_STATE_H
#define RAFTFS_NODE_STATUS_STATUS_STATE_H

#include "node/status/event_lines.h"
#include "node/status/status_files.h"
#include "node/status/watches/clock_watch.h"
#include "node/status/watches/fleet_watch.h"
#include "node/status/watches/health_watch.h"
#include "node/status/watches/key_watch.h"
#include "node/status/watches/progress_watch.h"
#include "node/status/watches/quorum_watch.h"
#include "node/status/watches/recall_watch.h"
#include "node/status/watches/timeout_watch.h"

struct status_state {
    struct clock_watch clocks;
    struct event_lines events;
    struct fleet_watch fleet;
    struct health_watch health;
    struct key_watch keys;
    struct progress_watch progress;
    struct quorum_watch quorum;
    struct recall_watch recalls;
    struct status_files files;
    struct timeout_watch timeouts;
};

#endif
