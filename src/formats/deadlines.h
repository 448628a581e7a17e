/* SPDX-License-Identifier: MIT */
/*
 * deadlines.h - the deadlines that depend on each other, across files, nodes and programs.
 *
 * Each is derived from another, or related to it by a static_assert whose message is the reason. So
 * a change of one either carries over or stops the build. A time on which nothing else depends
 * stays in its file.
 *
 * The previous release runs beside this one with its own values, so a relation between two nodes,
 * or between a daemon and its keeper, must also hold with those. The relations are those of a build
 * that stretches nothing (base/stretch.h).
 */
#ifndef RAFTFS_FORMATS_DEADLINES_H
#define RAFTFS_FORMATS_DEADLINES_H

#include "base/timeout_cap.h"

/* ---- Elections ---- */

constexpr int RAFT_DRIVER_HEARTBEAT_US = 100 * 1000;
constexpr int RAFT_DRIVER_ELECTION_US = 700 * 1000;

/* The read lease: the same on all nodes. A dead leader is replaced only after its own has ended. */
constexpr int RAFT_DRIVER_LEASE_US = 130 * 1000;
static_assert(RAFT_DRIVER_LEASE_US > RAFT_DRIVER_HEARTBEAT_US,
              "a read lease must not lapse between two heartbeats");
static_assert(RAFT_DRIVER_LEASE_US <= RAFT_DRIVER_ELECTION_US,
              "a voter's promise must have ended when an election is due");

/* Until a follower campaigns: the election timeout, and a random part of up to as much again. */
constexpr int USUAL_ELECTION_MS = 2 * RAFT_DRIVER_ELECTION_US / 1000;

/* On a slow machine the timeout grows, by this factor at most (raft/core/patience.h). */
constexpr int MOST_PATIENCE_FACTOR = 4;
constexpr int MOST_PATIENCE_MS = MOST_PATIENCE_FACTOR * RAFT_DRIVER_ELECTION_US / 1000;

/* A deadline that outlasts only a usual election says why a slow one does no harm. */
constexpr int SLOW_ELECTION_MS = MOST_PATIENCE_MS + RAFT_DRIVER_ELECTION_US / 1000;

constexpr int DUPLICATE_SILENCE_MS = 3000; /* raft/net/duplicate.c */
static_assert(DUPLICATE_SILENCE_MS > MOST_PATIENCE_MS,
              "a member that is only slow must not be displaced by a copy of itself");

constexpr int OWN_DISK_STALLED_MS = 3000; /* raft/driver/driver_status.c */
static_assert(OWN_DISK_STALLED_MS > MOST_PATIENCE_MS,
              "the status must not call a disk stalled for which the core still waits");

constexpr int PROBE_ELECTION_US = 6 * 1000 * 1000; /* node/repair/probe.c */
static_assert(PROBE_ELECTION_US >= 2 * MOST_PATIENCE_MS * 1000,
              "slow members get two timeouts to elect a leader before a probe finds none");

/* After a slow one, the batch is sent again, or the next daemon returns the delegation. */
constexpr int DELEGATION_ELECTION_US = 2000 * 1000; /* fuse/buffer/delegation.c */
static_assert(DELEGATION_ELECTION_US > USUAL_ELECTION_MS * 1000,
              "a batch must not count as stuck because of one election");

/* In a slow one, the process ends first, and its flush and writeback go on without it. */
constexpr int DYING_CALLER_PATIENCE_US = 3 * 1000 * 1000; /* fuse/writeback/dying_callers.h */
static_assert(DYING_CALLER_PATIENCE_US > USUAL_ELECTION_MS * 1000,
              "one election must not cost a process that ends its last writes");

/* ---- Connections ---- */

constexpr int NET_UNACKNOWLEDGED_MS = 2000;        /* until a member's connection breaks */
constexpr int FORWARD_BREAKS_US = 5 * 1000 * 1000; /* raft/driver/stalls.c */
static_assert(FORWARD_BREAKS_US > NET_UNACKNOWLEDGED_MS * 1000,
              "a large forward must still be remembered when it breaks its connection");

constexpr int FEED_HEARTBEAT_MS = 1000;      /* of an idle client */
constexpr int CLIENT_SILENCE_MS = 10 * 1000; /* after which its member ends the connection */
static_assert(CLIENT_SILENCE_MS > 2 * FEED_HEARTBEAT_MS,
              "one late heartbeat must not cost a client its connection");

/* After which a client gives up a member: in the first round, and beyond a heartbeat. */
constexpr int UPLINK_SILENCE_MS = 2000;

/* Beyond two timeouts. If a slow election outlasts one timeout, the read falls back. */
constexpr int FALLBACK_DETECTION_MS = 3000; /* fuse/request/fallback.c */
static_assert(FALLBACK_DETECTION_MS > USUAL_ELECTION_MS,
              "a read that may fall back must outwait an election");
static_assert(FALLBACK_DETECTION_MS >= FEED_HEARTBEAT_MS + UPLINK_SILENCE_MS,
              "a read that may fall back must wait until its client gives up a silent member");

/* ---- -o timeout ---- */

constexpr int DEFAULT_TIMEOUT_MS = 5000;
static_assert(DEFAULT_TIMEOUT_MS > SLOW_ELECTION_MS,
              "a request must outwait the loss of the leader, on a slow machine too");

constexpr int ADMISSION_MOST_DEBT_US = 2250 * 1000; /* load/admission.c */
static_assert(ADMISSION_MOST_DEBT_US < DEFAULT_TIMEOUT_MS * 1000,
              "the delay of a costly account must not time its request out by itself");

constexpr int HTTP_KEYS_MS = 8000; /* for the mount to answer raftfs-http about keys */
static_assert(HTTP_KEYS_MS > DEFAULT_TIMEOUT_MS,
              "the daemon's error must arrive before raftfs-http gives up on the mount");

/* ---- -o lock_lease ---- */

constexpr int DEFAULT_LOCK_LEASE_MS = 10 * 1000; /* other programs assume it until they know */
constexpr int LEAST_LOCK_LEASE_MS = 3000;

/* After its last sign of a quorum, a node trusts its lease for this long, in the lease's unit. */
#define TRUSTED_LEASE(lease) ((lease) - (lease) / 4)
static_assert(TRUSTED_LEASE(DEFAULT_LOCK_LEASE_MS) > SLOW_ELECTION_MS,
              "by default, one election must not fail a holder's check, on a slow machine too");

/* A slow election can outlast it. That fails a check, but the node keeps its locks. */
constexpr int LEAST_TRUSTED_LEASE_MS = TRUSTED_LEASE(LEAST_LOCK_LEASE_MS);
static_assert(LEAST_TRUSTED_LEASE_MS > USUAL_ELECTION_MS,
              "one election must not put a holder in doubt of its locks");
static_assert(LEAST_TRUSTED_LEASE_MS > 2 * FEED_HEARTBEAT_MS,
              "one late heartbeat must not put a client in doubt of its locks");

constexpr int HELD_LOCKS_VOUCHES_US = 1000 * 1000; /* a probe or a grant, for the lease */
static_assert(HELD_LOCKS_VOUCHES_US < LEAST_TRUSTED_LEASE_MS * 1000,
              "a probe must not vouch for longer than the shortest lease is trusted");

/* ---- Rewrites (fuse/rewrite/rewrite.h) ---- */

/* Then its own node ends it. The time starts again with its first write. */
constexpr int REWRITE_LONGEST_MS = 2000;

/* The longest pause of a paced writer, which leaves the other half for its value. */
constexpr int PACING_MOST_DEBT_US = REWRITE_LONGEST_MS * 1000 / 2;

/* The leader ends a claim one tick after the node that has it should have. */
constexpr int REWRITE_EXPIRY_TICK_MS = 125;
constexpr int REWRITE_EXPIRY_TICKS = REWRITE_LONGEST_MS / REWRITE_EXPIRY_TICK_MS + 1;

/* Until the leader has ended the rewrite of a dead node: a claim may just have missed a tick. */
constexpr int REWRITE_OVERDUE_MS = (REWRITE_EXPIRY_TICKS + 1) * REWRITE_EXPIRY_TICK_MS;

constexpr int LOCAL_READER_WAIT_US = 3000 * 1000; /* under consistency=local */
static_assert(LOCAL_READER_WAIT_US > REWRITE_OVERDUE_MS * 1000,
              "a reader must outwait one claim, even that of a dead follower");

constexpr int CLIENT_STAGED_US = 10 * 1000 * 1000; /* a copy waits for whole values */
static_assert(CLIENT_STAGED_US > 2 * REWRITE_OVERDUE_MS * 1000,
              "a client must outwait both claims of a rewrite before it installs a part of it");

/* Of a parked request, beyond two timeouts: a rewrite before its first write, and from then on. */
constexpr int PARKED_REQUEST_MS = 2 * REWRITE_LONGEST_MS;

constexpr int MOVED_DIRECTORY_WAIT_US = 3000 * 1000; /* fuse/cache/moved_directories.h */
static_assert(MOVED_DIRECTORY_WAIT_US < PARKED_REQUEST_MS * 1000,
              "a walk must go on before its request times out, with any -o timeout");

/* ---- Names in the kernel (fuse/cache/cached_volumes.h) ---- */

constexpr int CACHED_NAME_US = 1000 * 1000;

/*
 * When such a name has surely expired. The kernel starts its second only when the caller runs
 * again, which took up to 0.8 s on an overloaded machine.
 */
constexpr int CACHED_LATEST_US = CACHED_NAME_US + 1000 * 1000;

constexpr int UNCACHED_VOLUME_US = 10 * 1000 * 1000; /* fuse/cache/kernel_cache_record.c */
static_assert(UNCACHED_VOLUME_US > CACHED_LATEST_US,
              "a volume's paths must count until the kernel has dropped its last cached name");

/* ---- Stalls and snapshots ---- */

constexpr int STALL_S = 10; /* daemon/stall.h */
constexpr int STALL_APPLYING_S = 5;
static_assert(STALL_APPLYING_S < STALL_S,
              "a leader that cannot apply must make way before others' locks and TTLs suffer");

constexpr int SNAPSHOT_RETRY_S = 5;           /* after one that failed, unless one is ordered */
constexpr int COPIES_RECALLED_MS = 10 * 1000; /* node/clients/copies.c */
static_assert(COPIES_RECALLED_MS > SNAPSHOT_RETRY_S * 1000,
              "space that clients' copies gave up must still be free at the snapshot's next try");

/* ---- Stops and takeovers ---- */

/* For a stop, each wait of mount_suspend() lasts a margin and so many capped timeouts. */
constexpr int SUSPENSION_MARGIN_S = 20;
constexpr int SUSPENSION_TIMEOUTS = 2;
constexpr int SUSPENSION_WAITS = 2; /* for the inotify relay, and then for requests */

/* The same for the whole stop, after which the daemon exits (daemon/stop_deadline.h). */
constexpr int STOP_MARGIN_S = 60;
constexpr int STOP_TIMEOUTS = SUSPENSION_WAITS * SUSPENSION_TIMEOUTS;
static_assert(STOP_MARGIN_S > SUSPENSION_WAITS * SUSPENSION_MARGIN_S,
              "a stop must have time left when the mount has used all of its own");

constexpr int STOP_GRACE_S = 240; /* the unit's TimeoutStopSec, and the chart's grace period */
static_assert(STOP_GRACE_S > STOP_MARGIN_S + STOP_TIMEOUTS * TIMEOUT_CAP_S,
              "a daemon must say why its stop hangs before it is killed, with any -o timeout");

constexpr int TAKEOVER_EXIT_MS = 2000; /* a successor waits for the old daemon's link to close */
constexpr int KEEPER_TAKEOVER_US = 3 * 1000 * 1000;
static_assert(KEEPER_TAKEOVER_US > TAKEOVER_EXIT_MS * 1000,
              "the keeper must not free children that a waiting successor is about to take over");

#endif
