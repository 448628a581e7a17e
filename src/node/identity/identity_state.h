/* SPDX-License-Identifier: MIT */
/* identity_state.h - the state of identity/. The directory itself is node.dir. */
#ifndef RAFTFS_NODE_IDENTITY_IDENTITY_STATE_H
#define RAFTFS_NODE_IDENTITY_IDENTITY_STATE_H

#include "node/identity/belonging.h"
#include "node/identity/bootstrap.h"
#include "node/identity/directory_check.h"
#include "node/identity/joining.h"
#include "node/identity/persisting.h"
#include "node/identity/rollback.h"

struct identity_state {
    struct belonging belonging;
    struct joining joining;
    struct bootstrap bootstrap;
    struct persisting persisting;
    struct rollback rollback;
    struct directory_check directory;
};

#endif
