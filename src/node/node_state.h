/* SPDX-License-Identifier: MIT */
/* node_state.h - the running node, as its own files see it. */
#ifndef RAFTFS_NODE_NODE_STATE_H
#define RAFTFS_NODE_NODE_STATE_H

#include <pthread.h>
#include <stdatomic.h>

#include <uv.h>

#include "base/bulk.h"
#include "base/inbox.h"
#include "base/list.h"
#include "daemon/changes.h"
#include "fuse/mount.h"
#include "node/applier.h"
#include "node/clients/clients.h"
#include "node/clients/survey.h"
#include "node/history/recorder.h"
#include "node/identity/boot_ids.h"
#include "node/identity/bootstrap.h"
#include "node/identity/gaps.h"
#include "node/identity/joining.h"
#include "node/identity/persisting.h"
#include "node/node.h"
#include "node/repair/divergence.h"
#include "node/repair/scrubber.h"
#include "node/repair/verdict.h"
#include "node/requests/barriers.h"
#include "node/requests/expiring.h"
#include "node/requests/freshness.h"
#include "node/requests/leader_transfer.h"
#include "node/requests/leases.h"
#include "node/requests/lock_checks.h"
#include "node/requests/members.h"
#include "node/requests/overdue.h"
#include "node/snapshot/compaction.h"
#include "node/snapshot/fetching.h"
#include "node/snapshot/rescue.h"
#include "node/snapshot/serving.h"
#include "node/snapshot/snapshots.h"
#include "node/status/clock_watch.h"
#include "node/status/event_lines.h"
#include "node/status/fleet_watch.h"
#include "node/status/health.h"
#include "node/status/health_watch.h"
#include "node/status/progress_watch.h"
#include "node/status/status_files.h"

enum { NODE_PATH_BYTES = 4096, NODE_WATCHED_FILES = 2 };

/* Why this run of the node ends. */
enum node_fault {
    FAULT_NONE = 0,
    FAULT_CORRUPT,     /* log or store: it resynchronizes */
    FAULT_ROLLED_BACK, /* the directory was rolled back to an earlier state: likewise */
    FAULT_FAILED,      /* it cannot go on, and `why` says why: everything is kept */
};

/* Of requests: see loop.c. */
enum node_deadlines { DEADLINES_NONE = 0, DEADLINES_DUE, DEADLINES_NEXT };

/* repair/integrity.c */
struct integrity {
    struct scrubber *scrubber;
    atomic_bool news;         /* from the scrubber */
    bool needs_repair;        /* the store */
    bool bad_page;            /* met outside a scrub */
    bool apply_failed;        /* on a bad page: nothing is applied until a repair */
    bool stranded;            /* apply_failed, on the only member */
    struct majority majority; /* that has outvoted this node */
    struct verdict verdict;
    bool logged_difference;
    uint64_t reported_index; /* applied when the last report was made */
    uint64_t round;          /* of the last cluster-wide scrub requested here */
    bool announces;          /* that round, since not all members have answered it */
};

/* Owned by the loop, save what is atomic, and before and after it by the main thread. */
struct node {
    const struct node_options *options;
    char *why;
    uint64_t started_us;

    struct datadir dir;
    struct persisting persisting;
    bool claimed;                        /* a cluster that we are not in calls us its member */
    char claimed_at[RAFT_ADDRESS_BYTES]; /* where it is */
    bool join_ignored; /* it was started with -join as its cluster's only member */
    char former_member_at[RAFT_ADDRESS_BYTES]; /* one of the cluster from before --recover */
    uint64_t former_member_us;                 /* when it last dialled; 0: never */

    /* directory_check.c */
    uint64_t watched_inodes[NODE_WATCHED_FILES]; /* the main thread's */
    const char *_Atomic missing_file;            /* NULL: none */
    bool directory_lost;                         /* the loop has acted on that */
    atomic_bool key_dropped;                     /* the directory ran with -key, and now does not */

    uv_loop_t loop;
    pthread_t loop_thread;
    struct inbox inbox;
    uv_prepare_t iteration_end;
    uv_prepare_t before_sleep;
    uv_idle_t rerun;         /* active: another pass is due (node_rerun()) */
    uint64_t pass_us;        /* when the last pass began */
    uint64_t lost_wakeup_us; /* when one was last reported */
    uv_timer_t housekeeping;
    uv_timer_t watchdog; /* service.h */
    struct status_files status_files;
    enum node_deadlines deadlines;
    bool running; /* settle() is called */

    struct raft_driver *driver;
    struct store *store;
    struct contact contact;
    struct changes *changes;
    struct barriers *barriers;
    struct leases leases;
    struct lock_checks lock_checks;
    struct small_changes small_changes; /* of all nodes, as they enter the log */
    bool is_throttled;                  /* as the leader has last asked (base/bulk.h) */
    uint64_t throttle_reported_us;
    struct expiring expiring;
    struct overdue overdue;
    struct applier *applier;
    struct recorder *recorder; /* NULL: history is off */
    struct freshness freshness;
    struct leader_transfer leader_transfer;
    struct members *members;
    struct clients *clients; /* NULL: it serves none */
    struct list surveys;
    struct fleet_watch fleet_watch;
    struct clock_watch clock_watch;
    struct health_watch health_watch;
    struct progress_watch progress;
    struct snapshots *snapshots;
    struct compaction *compaction;
    struct rescue rescue;
    struct serving *serving;
    struct fetching *fetching;
    struct integrity integrity;
    uint64_t repair_started_us;
    atomic_bool catchup_news;  /* for one of the five parts above */
    uint64_t catchup_us;       /* when they had their last turn, */
    uint64_t catchup_again_us; /* and want the next */
    struct backend backend;
    struct mount *_Atomic mount;
    uint64_t seen_term;
    raft_id seen_leader;
    uint64_t lost_since_us;      /* the quorum, as the log was told; 0: it is there */
    atomic_bool corruption_seen; /* by a query; not looked at yet */
    bool repairing;              /* the store, from another member's snapshot */
    bool evicted;                /* the repair follows an eviction (store/snapshot/evict.h) */
    atomic_int fault;            /* enum node_fault */
    struct boot_ids boot_ids;
    uint64_t last_boot_id; /* before this one, as the directory knows it */
    struct gaps gaps;      /* including the one before this start; constant once loaded */
    bool served;

    struct raft_config config; /* the one applied last; what follows is event_lines.c's, too */
    uint64_t event_index;      /* of what was applied last */
    uint64_t event_snapshot;   /* the newest one that was told */

    struct joining joining;
    struct bootstrap bootstrap;

    char bound_address[RAFT_ADDRESS_BYTES];
    struct handover *predecessor; /* NULL: there is none, or it is restored */
    struct handover *successor;
    struct handover log_summary; /* once the log is closed */
    bool restarts;               /* in place, instead of stopping */

    atomic_bool stopping;
    uint64_t hand_over_until_us;
    bool closing;
};

/* The table of backend.c. */
struct backend node_backend(struct node *node);

/* belonging.c: raft_driver_callbacks.removed, invite, claim; applier_options.on_config. */
void node_on_removed(void *ctx, const char *by_name);
bool node_on_invite(void *ctx, const struct raft_net_invitation *invitation,
                    struct raft_net_join *self, char why[RAFT_NET_WHY_BYTES]);
enum raft_net_claim node_on_claim(void *ctx, uint64_t cluster, raft_id from, const char *from_name,
                                  const char *from_address, raft_id expected_id);
void node_on_config(void *ctx, const struct raft_entry *entry);

/* Records the cluster of a joining directory; false: it cannot be written. */
bool node_adopt_cluster(struct node *node, uint64_t cluster);

/* This configuration, encoded or NULL, is in force by what the store holds. */
void node_adopt_config(struct node *node, const struct buf *encoded);

/* The node cannot go on: the process ends, with this as its last word. Any thread. */
void node_fail(struct node *node, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Ends this run of the node, for that reason; false: another one was there first. Any thread. */
bool node_ends(struct node *node, enum node_fault fault);

/* ---- directory_check.c ---- */

/* The main thread, once a second. May wait for the disk. */
void node_check_directory(struct node *node);

/* Acts on what that found. The loop's thread. */
void node_handle_missing_file(struct node *node);

/* ---- rollback.c ---- */

/* raft_driver_callbacks.amnesia, known_boot_id, is_known_boot_id. */
void node_on_amnesia(void *ctx, enum raft_amnesia whose, uint64_t index);
uint64_t node_known_boot_id(void *ctx, raft_id peer);
bool node_is_known_boot_id(void *ctx, uint64_t boot_id);

/* Loads the members' boot IDs from the store's sessions, before the core runs. */
int node_load_boot_ids(struct node *node); /* 0, or a negative errno with node.why */

/* The same after a snapshot was installed. */
void node_note_stored_boot_ids(struct node *node);

/* A session was opened. */
void node_note_boot_id(struct node *node, uint64_t incarnation, uint64_t boot_id);

/* The path of a file in the data directory. */
void node_path(const struct node *node, const char *name, char path[NODE_PATH_BYTES]);

/* ---- vitals.c ---- */

/* As raft_driver_status(), but a cluster that was founded by mistake is shown as none. */
struct raft_driver_status *node_raft_status(struct node *node);

/* The health: line of .status. */
void node_health(struct node *node, const struct raft_driver_status *raft, char out[HEALTH_BYTES]);

/* Says in the log when the quorum is lost and when it is back; returns when to call again. */
uint64_t node_watch_quorum(struct node *node, uint64_t now_us);

/* ---- integrity.c ---- */

void node_open_integrity(struct node *node);
struct replicas node_replicas(struct node *node, const struct raft_driver_status *raft);

/* Acts on a scrub's result, if there is a new one. */
void node_check_integrity(struct node *node);

/* A verified snapshot has replaced the store. */
void node_integrity_restored(struct node *node);

/* Has every member scrub its store, starting now. */
void node_scrub_cluster(struct node *node);

/* The fingerprint and the scrub in this node's report; raft_driver_callbacks.peer_report. */
void node_fill_report(struct node *node, struct raft_net_report *report);
void node_on_peer_report(void *ctx, raft_id from, const struct raft_net_report *report);

/* ---- opening.c ---- */

/* Log and store of the node's directory. 0, or a negative errno with n->why. */
int node_open_directory(struct node *node);

/*
 * -EBUSY, with n->why, if this node runs already where its directory says, on another copy of that.
 * Before log and store are opened.
 */
int node_find_duplicate(struct node *node);

/* raft_driver_callbacks.duplicate: the same, found later. */
void node_on_duplicate(void *ctx, const char *why);

/* Recovers the log and starts the core on it, after what the store has; likewise. */
int node_start_driver(struct node *node);

/* ---- catchup.c ---- */

/*
 * Replaces a corrupt store with another member's snapshot, while this node keeps running. False:
 * there is no majority that could supply one.
 */
bool node_repair_store(struct node *node);

/* The same if a query or a scrub has found corruption, or this node is outvoted. */
void node_check_corruption(struct node *node);

/* Whether another member is reachable and reports no corruption. */
bool node_has_repair_source(const struct node *node, const struct raft_driver_status *raft);

/* Whether the store is complete, and not known to hold wrong rows. */
bool node_replica_is_sound(struct node *n);

/* Remembers it until a repair or a scrub that passes, and tells the other members. */
void node_note_bad_page(struct node *node);

/* Applying has failed for good: the only member stays up for .raft/local. False: it is not alone.
 */
bool node_strand_if_alone(struct node *node);

int node_open_snapshots(struct node *node);
void node_open_catchup(struct node *node);
void node_close_catchup(struct node *node);
/* Advances the catch-up; returns when to call again. The loop's thread. */
uint64_t node_pump_catchup(struct node *node, uint64_t now_us);

/* raft_driver_callbacks.is_crowded, need_snapshot, snapshot_ask, snapshot_piece. */
bool node_is_crowded(void *ctx);
void node_on_need_snapshot(void *ctx, uint64_t index);
void node_on_snapshot_ask(void *ctx, raft_id from, const struct raft_net_snapshot_ask *ask);
void node_on_snapshot_piece(void *ctx, raft_id from, const struct raft_net_snapshot_piece *piece,
                            struct buf *data);

/* ---- loop.c ---- */

void node_init_loop(struct node *node);
void node_start_loop(struct node *node);

/* Hands leadership over, closes the driver and joins the thread. */
void node_stop_loop(struct node *node);

/* Closes what it holds still, the driver too, if the thread did not. */
void node_close_loop(struct node *node);

/*
 * Something was submitted or has completed: the loop runs another pass before it sleeps. Costs no
 * system call. The loop's thread, from any callback.
 */
void node_rerun(struct node *node);

/* Has the loop look what can move. Any thread. */
void node_wake(struct node *node);

#endif
