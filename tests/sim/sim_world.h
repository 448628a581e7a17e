/* SPDX-License-Identifier: MIT */
/*
 * sim_world.h - a whole cluster in virtual time, on one thread, from one seed.
 *
 *     seed -> swarm (what kind of world this is: sim_swarm.c)
 *          -> events in a heap, by time: packets, timers, disks, faults, clients
 *          -> one node's driver at a time (sim_node.h, sim_process.c)
 *          -> after each raft_step() of it, all invariants (sim_check.c)
 *          -> at last everything heals and the cluster must come to rest (sim_settle.c)
 *
 * Whatever is random is drawn from the world's one generator, in the order of events, and nothing
 * else enters: the same seed gives the same run to the last bit, which its trace hash proves. The
 * first broken invariant stops the world and says what broke.
 *
 * A slot is a machine; the node on it changes when its disk is wiped. Node ids tell both: the node
 * 21 is the third (20 / 10) life of slot 0.
 */
#ifndef RAFTFS_SIM_WORLD_H
#define RAFTFS_SIM_WORLD_H

#include "raft/net/duplicate_rules.h"
#include "sim_map.h"
#include "sim_node.h"
#include "sim_rng.h"
#include "sim_trace.h"

enum {
    SIM_MAX_SLOTS = 7,
    SIM_MAX_LIVES = 8, /* of one slot */
    SIM_FAILURE_BYTES = 512,
};

/* ---- What kind of world ---- */

enum sim_fault {
    SIM_FAULT_CRASH,
    SIM_FAULT_BLACKOUT, /* everybody at once */
    SIM_FAULT_WIPE,
    SIM_FAULT_PARTITION,
    SIM_FAULT_FLAP,
    SIM_FAULT_PAUSE,
    SIM_FAULT_FREEZE, /* a virtual machine is paused, and its clock with it */
    SIM_FAULT_CLOCK,
    SIM_FAULT_STALL,
    SIM_FAULT_LOST, /* a connection breaks, nobody died */
    SIM_FAULT_CHANGE,
    SIM_FAULT_TRANSFER,
    SIM_FAULT_SNAPSHOT,
    SIM_FAULT_DEAF,  /* one follower does not hear the leader; then one of the next two */
    SIM_FAULT_RESET, /* everybody's connection to the leader breaks, which lives on, alone */
    SIM_FAULT_FULL,
    SIM_FAULT_ROLLBACK, /* a disk is backed up, or is again as it was then */
    SIM_FAULT_REBOOT,   /* everybody but the leader and one follower starts anew, in no time */
    SIM_FAULT_MOVE,     /* machines come back under other addresses */
    SIM_FAULT_COPY,     /* a copied directory runs beside its original */
    SIM_FAULT_STRAND,   /* a leader is cut off, and changes the members in vain */
    SIM_FAULT_OVERRULE, /* follows STRAND: its successor changes them, perhaps at the same index */
    /* Only where sim_swarm_draw_leases() has drawn the world: */
    SIM_FAULT_CUT_HOLDER, /* the leader loses its connection to a holder, which does not notice */
    SIM_FAULT_SECEDE,     /* the leader and a holder lose their connections to all others */
    SIM_FAULT_RESTART,    /* the leader starts anew, in no time */
    SIM_FAULT_OUTBID,     /* a partitioned follower comes back with a higher term */
    SIM_FAULT_DEPOSE,     /* follows OUTBID: the leader hears of that term */
    /* Only where sim_swarm_draw_standbys() has: */
    SIM_FAULT_STOP,   /* a member gives notice, and stops cleanly once that is accepted */
    SIM_FAULT_NOTICE, /* follows STOP: those that wait repeat their notices */
    SIM_FAULTS,
};

struct sim_swarm {
    uint32_t steps; /* of the core, before everything heals */
    uint32_t founders;
    uint32_t learners; /* of them */
    uint32_t level;    /* the feature level at first; below LEVEL_OLDEST, as in old data */
    bool is_joint;     /* the first configuration is: it gives the first founder its vote */
    uint32_t slots;
    uint32_t voter_limit; /* not 0: the learners among the founders are standbys */
    uint32_t swap_us;
    uint32_t remove_after_s;
    uint32_t heartbeat_us;
    uint32_t election_us;
    uint32_t lease_us;            /* 0: none */
    uint32_t lease_off_per_mille; /* of the nodes */
    uint32_t renew_us;
    uint32_t idle_us;   /* 0: no follower read leases */
    uint32_t drift_ppm; /* a clock is at most so much faster or slower than the world's */
    uint64_t net_us;    /* a typical one-way delay */
    uint32_t loss_per_mille;
    uint32_t duplicate_per_mille;
    uint32_t straggler_per_mille;      /* arrive when the world has moved on */
    bool narrows;                      /* most blocked links drop only large messages */
    uint64_t disk_us;                  /* a typical sync */
    uint32_t read_error_per_mille;     /* of the reads of a log */
    uint64_t apply_us;                 /* a state machine's typical lag; 0: it has none */
    uint32_t late_iteration_per_mille; /* of the loop iterations take */
    uint64_t iteration_us;             /* typically so long; the others take no time */
    uint64_t client_us;                /* between operations; 0: there are no clients */
    uint32_t batch;                    /* most entries in a proposal */
    uint32_t entry_bytes;              /* most */
    uint32_t read_per_mille;
    uint32_t leader_per_mille;     /* of operations go to a leader, the others to any node */
    uint64_t fault_us[SIM_FAULTS]; /* typical time between two of a kind; 0: never */
};

void sim_swarm_draw(struct sim_swarm *swarm, struct sim_rng *rng);
void sim_swarm_draw_leases(struct sim_swarm *swarm, struct sim_rng *rng);
void sim_swarm_draw_standbys(struct sim_swarm *swarm, struct sim_rng *rng);
void sim_swarm_draw_narrow(struct sim_swarm *swarm, struct sim_rng *rng);

/* ---- Events ---- */

enum sim_event_kind {
    SIM_PACKET = 1,
    SIM_TIMER,
    SIM_DISK,
    SIM_LOG_READ,
    SIM_APPLIED,
    SIM_ITERATION_ENDS,
    SIM_LOST,
    SIM_BOOT,
    SIM_FETCHED,
    SIM_INSTALLED,
    SIM_RESYNCHRONIZES, /* a node that has found out that its log went back */
    SIM_CLIENT,
    SIM_NEMESIS,
    SIM_REDIAL, /* each node tries whom it has no connection to */
};

struct sim_event {
    uint64_t at_us;
    uint64_t order; /* of equal times: first come, first served */
    enum sim_event_kind kind;
    uint32_t slot;
    uint32_t life; /* the event is for this life of the slot, */
    uint32_t boot; /* and, but for packets and boots, for this start of its process */
    union {
        struct sim_packet *packet;
        uint64_t index; /* of the snapshot */
        raft_id peer;
        enum sim_fault fault;
    };
};

struct sim_heap {
    struct sim_event *events;
    uint32_t count;
    uint32_t capacity;
    uint64_t orders;
};

/* ---- Machines ---- */

struct sim_backup {
    bool taken;
    struct sim_disk disk;
    uint64_t stored, applied, snapshot;
};

/* What a node's net knows of a peer. */
struct sim_link {
    struct net_route route;
    uint32_t to_boot;    /* the process of the peer that it is connected to; 0: none */
    uint64_t from_start; /* that it has let in last; 0: none */
};

/* What a process knows beside its driver (sim_process.c); zero at each start. */
struct sim_process {
    uint64_t handed;     /* to the state machine */
    bool installing;     /* a snapshot takes its place */
    bool in_iteration;   /* SIM_ITERATION_ENDS, */
    bool reading;        /* SIM_LOG_READ, */
    bool applying;       /* SIM_APPLIED is on its way */
    bool config_changed; /* in the core or in the net, since they were compared */
    bool packed;         /* its full disk has no room for what a leader sends, either */
    bool told_full;      /* as the last RAFT_DISK said */
    bool told_packed;
    uint64_t filled_us;  /* when the room changed, */
    uint64_t stepped_us; /* and when it last stepped, by its own clock */
};

struct sim_slot {
    struct sim_node node;
    struct sim_process process;
    uint32_t index;
    uint32_t life;
    uint32_t boots;
    uint64_t clock_us; /* ahead of the world's; only ever grows */
    int32_t drift_ppm; /* and so much faster */
    uint64_t paused_until_us;
    uint64_t stop_until_us; /* it repeats the notice of a clean stop until then */
    uint64_t frozen_at_us;  /* since this moment of the pause its clock stands; 0: it goes on */
    uint64_t frozen_us;     /* so long it has stood in earlier ones */
    uint64_t stalled_until_us;
    uint64_t disk_us;
    uint64_t wake_at_us;  /* as its core wants it, by its own clock */
    uint64_t timer_at_us; /* of the one timer event that counts; UINT64_MAX: none */

    /* sim_address.c */
    char address[RAFT_ADDRESS_BYTES];
    struct sim_slot *join; /* it was started with -join and this one's address; or NULL */
    struct sim_link links[SIM_MAX_SLOTS];

    /* As of its last step; what the next one is compared with. */
    enum raft_role role;
    uint64_t term;
    uint64_t commit;
    uint64_t config_index; /* of the newest configuration in its log */
    /* Kept across crashes: what a node said once it may not take back. */
    uint64_t durable_term;
    uint64_t applied;
    uint64_t stored;   /* of what is applied, this much is synced */
    uint64_t snapshot; /* the newest taken or fetched; 0: none */
    bool fetching;     /* one, or installing it */
    bool full;         /* the disk has only the log's reserve left */
    struct sim_backup backup;
    bool went_back; /* it was put back, and this is what was on the disk before: */
    uint64_t lost_term;
    uint64_t lost_last;
};

/* ---- What has been seen ---- */

struct sim_committed {
    struct sim_entry entry;
    uint64_t leader_term; /* of the leader that committed it */
};

struct sim_configured {
    uint64_t index;
    const struct raft_config *config;
};

struct sim_history {
    struct sim_map entries; /* (index, term) -> payload and kind, term of the entry before */
    struct sim_map votes;   /* (node, term) -> candidate, as written to disk */
    struct sim_map leaders; /* (term, 0) -> node */
    struct sim_map places;  /* (payload, 0) -> index at which it was committed */
    struct sim_committed *committed; /* index 1 first */
    uint64_t commit;                 /* the highest that any node knew */
    uint64_t commit_capacity;
    uint32_t level;                 /* of the last configuration among them */
    struct sim_configured *configs; /* every configuration ever made, oldest first */
    uint32_t config_count;
    uint32_t config_capacity;
    uint32_t elections;
    uint32_t installed; /* snapshots that made a log start over */
    uint32_t went_back; /* logs that were put back to an earlier state, */
    uint32_t proven;    /* and that nodes have found out */
    uint32_t copies;    /* that ran beside their original */
    uint64_t log_reads;
};

/* ---- Clients ---- */

enum sim_op_state { SIM_OP_WAITING = 1, SIM_OP_ACKED, SIM_OP_REFUSED };

/* One proposed entry; its number is its payload. */
struct sim_op {
    enum sim_op_state state;
    uint32_t slot, life, boot; /* where it was proposed */
    bool frees_space;
    uint64_t index; /* where a leader has appended it; 0: none has */
    uint64_t term;
};

struct sim_read {
    uint64_t token;
    uint32_t slot, life, boot;
    uint64_t floor; /* all that was acknowledged when it was asked */
    uint64_t asked_at_us;
};

struct sim_client {
    struct sim_op *ops; /* payload 1 first */
    uint64_t op_count;
    uint64_t op_capacity;
    struct sim_read reads[SIM_MAX_SLOTS * RAFT_MAX_READS]; /* open ones */
    uint32_t read_count;
    uint64_t tokens;
    uint64_t acked;
    uint64_t reads_done;
    uint64_t reads_stale; /* in doubt only */
    uint64_t grants;      /* follower read leases */
};

/* ---- The world ---- */

/* A process from a copied directory. */
struct sim_copied {
    struct sim_slot *of; /* NULL: none runs */
    uint64_t start;
    char address[RAFT_ADDRESS_BYTES];
};

/* One direction between two slots of a measured world (sim_links.c): like TCP, it loses nothing. */
struct sim_wire {
    uint64_t delay_us;    /* 0: the world is not measured, the swarm decides */
    uint64_t bytes_per_s; /* of appends; 0: no limit */
    uint64_t busy_until_us;
    uint64_t bytes; /* sent so far */
    uint64_t messages;
};

struct sim_world {
    uint64_t seed;
    struct sim_rng rng;
    struct sim_swarm swarm;
    uint64_t now_us;
    uint64_t steps;
    uint64_t hash;           /* of everything that happened */
    uint64_t hot_until_us;   /* clients are in a hurry */
    uint64_t reads_until_us; /* clients only read */
    uint64_t doubt_until_us; /* a lease may have outlived its promises (sim_client.c) */
    uint64_t stranded_term;  /* of the leader that was stranded last */
    uint32_t deaf;           /* the slot that was made so last */
    bool settling;           /* no more faults */
    bool busy;               /* settling: clients go on, and bulk takes its time */
    bool failed;
    char failure[SIM_FAILURE_BYTES];

    struct sim_heap heap;
    struct sim_slot slots[SIM_MAX_SLOTS];
    uint64_t blocked_until_us[SIM_MAX_SLOTS][SIM_MAX_SLOTS]; /* from, to */
    uint64_t narrow_until_us[SIM_MAX_SLOTS][SIM_MAX_SLOTS];  /* it drops only large messages */
    uint64_t flap_us[SIM_MAX_SLOTS][SIM_MAX_SLOTS];          /* half a period; 0: steady */
    uint64_t bulk_at_us[SIM_MAX_SLOTS][SIM_MAX_SLOTS];       /* busy: when the newest arrives */
    uint64_t stuck_until_us[SIM_MAX_SLOTS];                  /* all that a slot sends meanwhile */
    struct sim_wire wires[SIM_MAX_SLOTS][SIM_MAX_SLOTS];
    uint32_t addresses; /* given out to those who moved */
    struct sim_copied copy;
    struct sim_history history;
    struct sim_client client;

    struct sim_configs configs;
    struct sim_hooks hooks;
    struct sim_trace trace;
};

struct sim_world *sim_world_new(void);
void sim_world_free(struct sim_world *w);

/* A new world from this seed, its nodes running. */
void sim_world_found(struct sim_world *w, uint64_t seed,
                     void (*draw)(struct sim_swarm *swarm, struct sim_rng *rng));

/* Plays one seed from the start; `failed` says whether an invariant broke. */
void sim_world_play(struct sim_world *w, uint64_t seed);
/* The same, in a world that is about follower read leases. */
void sim_world_play_leases(struct sim_world *w, uint64_t seed);
/* The same, in one whose links may drop only large messages. */
void sim_world_play_standbys(struct sim_world *w, uint64_t seed);
void sim_world_play_narrow(struct sim_world *w, uint64_t seed);

/* Stops all nodes; what was counted stays. */
void sim_world_end(struct sim_world *w);

/* Takes the next event; false if the world has stopped. */
bool sim_world_turn(struct sim_world *w);

void sim_world_fail(struct sim_world *w, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

void sim_world_schedule(struct sim_world *w, uint64_t delay_us, struct sim_event event);

/* An event for the slot's running process. */
struct sim_event sim_slot_event(const struct sim_slot *s, enum sim_event_kind kind);

/* The slot's current node, or NULL if the id is of no life or a past one. */
struct sim_slot *sim_world_find(struct sim_world *w, raft_id id);

bool sim_id_is_wiped(const struct sim_world *w, raft_id id);
struct raft_member sim_world_member(const struct sim_slot *s);

/* The node's own clock. */
uint64_t sim_slot_now(const struct sim_world *w, const struct sim_slot *s);

/* Ends its pause, however long that was to be. */
void sim_slot_wake(struct sim_world *w, struct sim_slot *s);

void sim_slot_arm_timer(struct sim_world *w, struct sim_slot *s);
void sim_slot_boot(struct sim_world *w, struct sim_slot *s);
void sim_slot_crash(struct sim_world *w, struct sim_slot *s);
void sim_slot_wipe(struct sim_world *w, struct sim_slot *s); /* crashes it, boots an empty one */

/* ---- Its parts ---- */

/* sim_process.c: every call of a slot's driver stands between these two. */
struct raft_driver *sim_slot_enter(struct sim_world *w, struct sim_slot *s);
void sim_slot_leave(struct sim_world *w, struct sim_slot *s);
/* SIM_DISK, SIM_LOG_READ, SIM_APPLIED or SIM_ITERATION_ENDS. */
void sim_process_take(struct sim_world *w, struct sim_slot *s, enum sim_event_kind kind);
void sim_process_apply(struct sim_world *w, struct sim_slot *s, uint64_t index,
                       const struct sim_entry *entry);
void sim_process_fill(struct sim_world *w, struct sim_slot *s, bool full);

/* sim_net.c */
void sim_net_send(struct sim_world *w, struct sim_slot *from, struct sim_packet *packet);
void sim_net_died(struct sim_world *w, const struct sim_slot *s); /* its peers may notice */
void sim_net_block(struct sim_world *w, uint32_t from, uint32_t to, uint64_t duration_us);
/* Whether appends are on their way over a measured link that has a rate. */
bool sim_net_is_carrying(const struct sim_world *w, uint32_t from, uint32_t to);
void sim_net_heal(struct sim_world *w);
bool sim_net_is_down(const struct sim_world *w, uint32_t from, uint32_t to);

/* sim_faults.c */
void sim_faults_start(struct sim_world *w);
void sim_fault_strike(struct sim_world *w, enum sim_fault fault);
void sim_change(struct sim_world *w, struct sim_slot *leader, enum raft_change_kind kind,
                const struct raft_member *member);
void sim_fault_crash(struct sim_world *w, struct sim_slot *s); /* and boots it again later */
struct sim_slot *sim_some_leader(struct sim_world *w); /* one that believes to be it, or NULL */

typedef bool (*sim_has)(const void *ctx, raft_id id);
/* The index of the newest configuration that is committed. */
uint64_t sim_config_in_force(const struct sim_world *w);
/* Whether of every configuration that may matter from now on a quorum has it, and this disk is not
 * needed. */
bool sim_may_do_without(const struct sim_world *w, const struct sim_slot *s, sim_has has,
                        const void *ctx);

/* sim_rollback.c */
void sim_rollback(struct sim_world *w, struct sim_slot *s);
void sim_rollback_proven(struct sim_world *w, struct sim_slot *s, enum raft_amnesia whose,
                         uint64_t index);

/* sim_address.c */
bool sim_address_reaches(const struct sim_world *w, const struct sim_slot *from,
                         const struct sim_slot *to);
const char *sim_address_reached_at(struct sim_world *w, const struct sim_slot *from, raft_id peer);
void sim_address_members_set(struct sim_world *w, struct sim_slot *s);
void sim_address_tick(struct sim_world *w);
void sim_move(struct sim_world *w);
void sim_copy(struct sim_world *w, struct sim_slot *s);
/* What the leader does not know yet; NULL: nothing. */
const char *sim_addresses_missing(struct sim_world *w, const struct sim_slot *leader);

/* sim_snapshot.c */
void sim_snapshot_take(struct sim_world *w, struct sim_slot *s);
void sim_snapshot_needed(struct sim_world *w, struct sim_slot *s, uint64_t index);
void sim_snapshot_fetched(struct sim_world *w, struct sim_slot *s, uint64_t index);
void sim_snapshot_installed(struct sim_world *w, struct sim_slot *s, uint64_t index);
/* The entries 1 to index as they were committed; the caller frees them. */
struct sim_entry *sim_committed_prefix(const struct sim_world *w, uint64_t index);

/* sim_client.c */
void sim_client_act(struct sim_world *w);
bool sim_client_propose(struct sim_world *w, struct sim_slot *s, uint32_t count);
void sim_client_read(struct sim_world *w, struct sim_slot *s);
void sim_client_applied(struct sim_world *w, struct sim_slot *s, uint64_t index);
void sim_client_appended(struct sim_world *w, const struct sim_slot *s,
                         const struct sim_write *write);
void sim_client_refused(struct sim_world *w, uint64_t first_payload, uint32_t count);
void sim_client_read_done(struct sim_world *w, struct sim_slot *s,
                          const struct raft_read_done *done);
bool sim_client_in_doubt(const struct sim_world *w, uint64_t at_us);
void sim_client_lost(struct sim_world *w, struct sim_slot *s); /* the process has died */

/* sim_check.c, sim_check_config.c */
void sim_check_founded(struct sim_world *w, const struct sim_entry *first);
void sim_check_write(struct sim_world *w, struct sim_slot *s, const struct sim_write *write);
void sim_check_send(struct sim_world *w, struct sim_slot *s, const struct sim_packet *packet);
void sim_check_disk(struct sim_world *w, struct sim_slot *s);
void sim_check_step(struct sim_world *w, struct sim_slot *s, const struct raft_effects *out);
/* `s` is about to append the configuration `next` at `index`. */
void sim_check_new_config(struct sim_world *w, struct sim_slot *s, uint64_t index,
                          const struct raft_config *next);

/* sim_check_lease.c */
bool sim_holds_lease(const struct sim_world *w, const struct sim_slot *s); /* as a follower */
void sim_check_would_read(struct sim_world *w);
void sim_check_lease_send(struct sim_world *w, const struct sim_slot *s,
                          const struct raft_msg *msg);
/* `s` does `what`, which must wait until no follower of `term` or an earlier one holds a lease. */
void sim_check_drained(struct sim_world *w, const struct sim_slot *s, uint64_t term,
                       const char *what);

/* Whether the members for which `has` says so are a quorum of the configuration (of both halves).
 */
bool sim_is_quorum(const struct raft_config *config, sim_has has, const void *ctx);
bool sim_owners_are_majority(const struct raft_config *config); /* of the incoming voters */

/* sim_slow.c: plays a seed in which nothing fails, but everything is slow now and then. */
void sim_slow(struct sim_world *w, uint64_t seed);

/* sim_links.c: plays a seed over links of known delay and rate, and counts bytes and waits. */
void sim_links(struct sim_world *w, uint64_t seed);
/* An idle cluster over such links; returns its leader, or NULL if the world has failed. */
struct sim_slot *sim_links_found(struct sim_world *w, uint64_t seed, uint64_t round_trip_us);
void sim_links_pass(struct sim_world *w, uint64_t for_us);

/* sim_stalls.c: leaders that cannot commit or apply, over the same links. */
void sim_stalls(struct sim_world *w, uint64_t seed);

/* sim_settle.c: heals everything and runs until the cluster is at rest, or says why it is not. */
void sim_settle(struct sim_world *w);

#endif
