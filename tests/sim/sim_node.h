/* SPDX-License-Identifier: MIT */
/*
 * sim_node.h - one simulated process: the daemon's driver and core, unchanged, on a modelled disk.
 *
 * What the driver links against is replaced at link time:
 *
 *     sim_seam_log.c      raft/log/log.h, over a struct sim_disk
 *     sim_seam_net.c      raft/net/net.h, as packets
 *     sim_seam_system.c   libuv, the clock and base/report.h
 *     sim_node.c          the daemon above the driver; it also wraps raft_step(), to see each step
 *
 * Nothing here happens by itself. When a write or a read ends, when the timer fires, when a turn of
 * the loop ends and where packets go is up to the world that owns the node: the simulator deals
 * that from a seed, a script by command.
 *
 * The driver runs only between sim_node_enter() and sim_node_leave(), one node at a time.
 */
#ifndef RAFTFS_SIM_NODE_H
#define RAFTFS_SIM_NODE_H

#include "raft/driver/driver.h"
#include "sim_log.h"

#define SIM_FREE_BYTES (INT64_C(1) << 40) /* of a disk that is far from full */

enum sim_packet_kind { SIM_MESSAGE = 0, SIM_FORWARD, SIM_FORWARD_REPLY };

/* What is on the wire, with the entries of an append or the commands that are forwarded. */
struct sim_packet {
    enum sim_packet_kind kind;
    struct raft_msg msg; /* only `from` and `to`, unless it is a SIM_MESSAGE */
    struct {
        uint64_t seq;
        uint32_t count;
        enum raft_net_forward_status status;
    } forward;
    struct sim_entry entries[];
};

/* Of a SIM_MESSAGE. */
struct sim_packet *sim_packet_copy(const struct sim_packet *packet);

struct sim_node;

/* What the world is told of a node, and asked. No hook may call a driver. */
struct sim_hooks {
    void *ctx;

    /* The parts of one step, in their order. An append that is read from disk is sent later. */
    void (*stepping)(void *ctx, struct sim_node *n, const struct raft_event *event);
    void (*wrote)(void *ctx, struct sim_node *n, const struct sim_write *write);
    void (*sent)(void *ctx, struct sim_node *n, struct sim_packet *packet); /* takes the packet */
    void (*stepped)(void *ctx, struct sim_node *n, const struct raft_effects *out);

    /* The rest may be NULL. */
    void (*reported)(void *ctx, const char *line);
    void (*members_set)(void *ctx, struct sim_node *n);
    /* As raft_net_reached_at(). Without this hook every peer is up, at no known address. */
    const char *(*reached_at)(void *ctx, struct sim_node *n, raft_id peer);
    /* As raft_net_is_receiving(). */
    bool (*is_receiving)(void *ctx, struct sim_node *n, raft_id peer);

    /* As in struct raft_driver_callbacks. */
    void (*apply)(void *ctx, struct sim_node *n, uint64_t index, const struct sim_entry *entry);
    bool (*frees_space)(void *ctx, uint64_t payload);
    void (*read_done)(void *ctx, struct sim_node *n, const struct raft_read_done *done);
    void (*forward_refused)(void *ctx, uint64_t seq, uint32_t count);
    void (*need_snapshot)(void *ctx, struct sim_node *n, uint64_t index);
    void (*amnesia)(void *ctx, struct sim_node *n, enum raft_amnesia whose, uint64_t index);
};

struct sim_log_read {
    struct sim_log_read *next;
    struct raft_log_read read;
};

struct raft_log {
    struct raft_log_options options;
    struct raft_term_run *runs; /* what was recovered, until the log is closed */
    struct buf *configs[2];
    uint32_t unpushed;          /* the newest of the disk's queued writes */
    struct sim_log_read *reads; /* oldest first */
};

struct raft_net {
    struct raft_net_callbacks callbacks;
    uint32_t level;
    uint64_t config_index; /* 0: no members were set */
    struct raft_config members;
};

enum { SIM_LOOP_HANDLES = 4 };

struct sim_loop {
    uv_async_t *async;
    bool woken;
    uv_timer_t *timer;
    uint64_t timer_at_us; /* by the node's clock; UINT64_MAX: stopped */
    uv_handle_t *closing[SIM_LOOP_HANDLES];
    uint32_t closing_count;
};

struct sim_node {
    raft_id id;
    bool up;
    const struct sim_hooks *hooks;
    struct sim_configs *configs;
    struct sim_disk disk;

    /* What the world may set. */
    struct raft_options options; /* replace the daemon's */
    char address[RAFT_ADDRESS_BYTES];
    int64_t peer_level;       /* that its peers understand; -1: not known */
    int64_t store_free_bytes; /* as raft_driver_callbacks.room_bytes */
    int64_t log_free_bytes;   /* as raft_log_room_bytes() */
    bool crowded;

    /* Of the process; NULL while it is down. */
    struct raft_driver *driver;
    const struct raft *core;
    const struct raft_effects *out; /* of the last step */

    uint64_t now_us;
    enum raft_event_kind step_kind; /* of the last step, */
    bool in_step;                   /* for which stepped() is still to be called */
    struct sim_log log;             /* what the process has written, durable or not */
    const struct sim_entry *prefix; /* of the state machine, while it starts or is replaced */
    bool synced;                    /* the driver had the state machine synced at this start */
    struct raft_log log_seam;
    struct raft_net net_seam;
    struct sim_loop loop;
};

/* The node whose driver runs; NULL: none. */
extern struct sim_node *sim_running;

void sim_node_init(struct sim_node *n, const struct raft_options *options,
                   const struct sim_hooks *hooks, struct sim_configs *configs);
void sim_node_close(struct sim_node *n);

/* When no node is up: forgets all commands. False if a driver has kept a reference to one. */
bool sim_payloads_clear(void);

/* Ends the process; see sim_disk_crash(). */
void sim_node_crash(struct sim_node *n, bool batch_survives);

/* The node's clock shows now_us until it is left. Returns its driver. */
struct raft_driver *sim_node_enter(struct sim_node *n, uint64_t now_us);
void sim_node_leave(struct sim_node *n);

/* ---- For a node that was entered ---- */

/*
 * Starts the process from its disk. Its state machine stands for `prefix`, the entries 1 to
 * `applied`; if `store_lost`, it is empty, and a snapshot stands for them.
 */
void sim_node_boot(struct sim_node *n, uint64_t applied, const struct sim_entry *prefix,
                   bool store_lost);

/* Has the driver step any event. `entries` belong to a RAFT_PROPOSE; otherwise NULL. */
void sim_node_step(struct sim_node *n, struct raft_event *event, const struct sim_entry *entries);

/* raft_driver_propose(); the first payload is the sequence number. */
enum raft_driver_sent sim_node_propose(struct sim_node *n, const struct sim_entry *entries,
                                       uint32_t count);

/* The state machine was replaced by a snapshot, which stands for the entries `prefix`. */
void sim_node_install(struct sim_node *n, uint64_t index, const struct sim_entry *prefix);

/* sim_seam_net.c: delivers a packet that is addressed to this node; the caller keeps it. */
void sim_node_deliver(struct sim_node *n, const struct sim_packet *packet);

/* sim_seam_log.c: the disk finished its batch. */
void sim_node_persisted(struct sim_node *n, uint64_t write_id);
/*
 * The oldest read ends with `error`, or, if that is 0, with what is on the disk now: its first
 * entry, and more up to most_bytes.
 */
void sim_node_finish_read(struct sim_node *n, int error, uint64_t most_bytes);

/* sim_seam_system.c */
void sim_node_fire_timer(struct sim_node *n);
/* Runs what the log has woken the loop for; false: there was nothing. */
bool sim_node_poll(struct sim_node *n);

/* ---- For the seams ---- */

/*
 * A new reference, NULL for a no-op. A command has its modelled size in `bytes`, but only its
 * number in `data`: the driver never looks inside.
 */
struct buf *sim_payload_new(const struct sim_entry *entry);
struct sim_entry sim_entry_of(struct sim_node *n, const struct raft_entry *entry);

void sim_loop_finish_closing(struct sim_loop *loop);

#endif
