/* SPDX-License-Identifier: MIT */
/*
 * progress.h - what the leader knows of one member's log.
 *
 *     PROBE      one append in flight, `next` is a guess; an answer moves it
 *     REPLICATE  appends are sent ahead of their answers, within a window of messages and bytes
 *     SNAPSHOT   what it needs next is no longer in the log (lagging.c); nothing is sent
 *
 * A refusal or a dead peer leads from REPLICATE back to PROBE. Silence does not: an append may have
 * been dropped, but on a slow link or a busy machine it is only late, and sending the same megabyte
 * again makes it later still (dqlite #276). So a member that answers heartbeats but no append gets
 * a *check*: an empty append after the last entry sent. It travels behind the entries, so the
 * member acknowledges it if they arrived and refuses it if they were lost. Only a refusal makes the
 * leader send entries again, and the bytes in flight never exceed the window. Checks back off
 * exponentially, which also limits what is sent to a member that drops entries (a full disk).
 *
 * The window is in bytes as well as in messages because a limit by count alone runs out of memory
 * on large entries (etcd #7162).
 */
#ifndef RAFTFS_RAFT_PROGRESS_H
#define RAFTFS_RAFT_PROGRESS_H

#include "raft/raft.h"

struct progress_flight {
    uint64_t last_index;
    uint32_t bytes;
};

enum progress_state { PROGRESS_PROBE, PROGRESS_REPLICATE, PROGRESS_SNAPSHOT };

struct progress {
    raft_id id;
    enum progress_state state;
    uint64_t match;
    uint64_t commit_told; /* the highest commit index it was sent */
    uint64_t next;        /* the next index to send */
    uint64_t sent_index;  /* the last one in flight; 0: nothing was sent in this state */
    uint64_t waiting_us;  /* since when: the first append, the last progress or the last check */
    uint32_t checks;      /* since match last moved */
    bool check_due;
    bool checked;                /* a check was sent in this state */
    uint64_t since_us;           /* when the leader began to replicate to it */
    uint64_t contact_us;         /* of its last answer in this term; 0: none */
    struct raft_disk_state disk; /* as it said then */
    uint64_t round;              /* the newest heartbeat round it echoed */
    uint64_t granted_until_us;   /* until then nothing commits without it (grant.c) */
    uint64_t renew_us; /* when its unanswered request for a lease arrived; 0: there is none */
    uint64_t renew_stamp;
    uint64_t behind_index; /* a quorum holds this entry and it does not (ack_latency.c); 0: none */
    uint64_t behind_us;    /* since when */
    uint64_t slow_until_us;
    uint64_t progress_us;    /* when match last moved, or later, if there was nothing to wait for */
    uint64_t catch_up_index; /* learner: the end of this round of catching up (thesis 4.2.1) */
    uint64_t catch_up_since_us;
    uint32_t catch_up_rounds;
    bool caught_up;
    bool lost;                  /* its process has died, and it has not answered since */
    uint64_t stopping_until_us; /* it has given notice of a stop, which holds until then */
    bool stop_refused;          /* and still waits for the leader's consent */
    uint64_t absent_us;    /* when it last was no owner that is ready for its vote (standby.c) */
    uint8_t stalls;        /* as its last answer to a heartbeat said */
    uint64_t excused_us;   /* when it last advanced, or had a reason not to (stall.c) */
    uint64_t received_us;  /* when it last said that a large message is arriving */
    uint64_t refused_next; /* where its last refusal made the leader resume */
    uint32_t losses;       /* refusals since excused_us that led there again */
    uint32_t head;
    uint32_t count;
    uint64_t bytes;
    struct progress_flight flights[RAFT_MAX_INFLIGHT];
};

void progress_reset(struct progress *p, raft_id id, uint64_t next, uint64_t now_us);
void progress_probe(struct progress *p, uint64_t next);
void progress_replicate(struct progress *p); /* from right behind match on */
void progress_snapshot(struct progress *p);
bool progress_has_room(const struct progress *p);
void progress_sent(struct progress *p, uint64_t last_index, uint32_t bytes, uint64_t now_us);

/*
 * The member has answered a heartbeat, so messages get through: sets check_due if appends have been
 * unanswered for too long. `pause_us` is the shortest wait.
 */
void progress_heard(struct progress *p, uint64_t pause_us, uint64_t now_us);
void progress_check_sent(struct progress *p, uint64_t now_us);

/* Whether the refusal of an append after `prev_index` may be of one that is in flight. */
bool progress_awaits(const struct progress *p, uint64_t prev_index);

/* It has refused one that was in flight: probes from `next`. */
void progress_refused(struct progress *p, uint64_t next);

/* Its match has moved, or cannot be expected to: the time of a stall begins again. */
void progress_excuse(struct progress *p, uint64_t now_us);

/* Appends are pipelined, and it has not left them unanswered past a second check. */
bool progress_keeps_up(const struct progress *p);

/* Forgets how well it kept pace. */
void progress_restart_catching_up(struct progress *p);

/* All up to match is durable there; true if that is news. */
bool progress_matched(struct progress *p, uint64_t match, uint64_t now_us);

#endif
