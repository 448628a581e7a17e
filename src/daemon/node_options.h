/* SPDX-License-Identifier: MIT */
/*
 * node_options.h - what main.c gives a member (node/node.h) or a client (client/client.h) to run.
 */
#ifndef RAFTFS_DAEMON_NODE_OPTIONS_H
#define RAFTFS_DAEMON_NODE_OPTIONS_H

#include <stdint.h>

#include "formats/handover.h"
#include "raft/raft.h"
#include "store/snapshot/retention.h"

enum { NODE_WHY_BYTES = 1024 };

enum consistency {
    CONSISTENCY_DEFAULT, /* local on a client with an ro credential, else linearizable */
    CONSISTENCY_LINEARIZABLE,
    CONSISTENCY_FALLBACK,
    CONSISTENCY_LOCAL,
};

static inline const char *consistency_name(enum consistency consistency)
{
    return consistency == CONSISTENCY_LOCAL      ? "local"
           : consistency == CONSISTENCY_FALLBACK ? "fallback"
                                                 : "linearizable";
}

static inline bool consistency_is_local(enum consistency consistency, bool is_read_only_client)
{
    return consistency == CONSISTENCY_LOCAL ||
           (consistency == CONSISTENCY_DEFAULT && is_read_only_client);
}

struct node_options {
    char name[RAFT_NAME_BYTES];
    bool named_by_host;                      /* not by -id */
    char address[RAFT_ADDRESS_BYTES];        /* where it listens */
    char advertise[RAFT_ADDRESS_BYTES];      /* where others reach it */
    bool advertise_given;                    /* by -advertise */
    bool moves;                              /* a reread has changed `address` */
    struct keyring *keyring;                 /* read again on SIGHUP */
    const char *join;                        /* HOST:PORT[,HOST:PORT...], or NULL */
    char client_address[RAFT_ADDRESS_BYTES]; /* where it listens for clients, or empty */
    const char *connect;                     /* like `join`; if set, it is a client */
    const char *data_dir;                    /* absolute */
    const char *mountpoint;                  /* absolute; NULL: it only votes and stores */
    const char *fuse_options;                /* what -o holds for FUSE itself */
    uint8_t voter_limit;                     /* -o voters; 0: not given */
    uint8_t max_level;                       /* -o max_level; 0: off */
    bool sets_remove_after;                  /* -o remove_after was given, */
    uint32_t remove_after_s;                 /* as this; 0: off */
    bool nonvoter;
    enum consistency consistency;
    bool bootstrap;           /* with either option of node/identity/bootstrap.h */
    uint8_t bootstrap_expect; /* 0: not given */
    bool special_hidden;
    bool no_lease; /* the leader asks the others before each read */
    uint32_t timeout_ms;
    uint32_t linger_ms;            /* how long the mount waits for the next daemon; 0: off */
    bool stop_lingers;             /* -o stop=linger: a stop leaves the mount too */
    uint32_t lock_lease_ms;        /* how long a node may be silent and keep its locks */
    uint64_t snapshot_entries;     /* applied until the next snapshot; 0: none by itself */
    struct retention retention;    /* of snapshots */
    uint64_t scrub_interval_ms;    /* 0: only on request */
    void (*check_conf_file)(void); /* the main thread calls it every second; or NULL */
    uint64_t history_bytes;        /* 0: off */
};

#endif
