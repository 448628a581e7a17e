/* SPDX-License-Identifier: MIT */
#include "sim_node.h"

#include <assert.h>
#include <string.h>

#include "base/memory.h"
#include "base/report.h"
#include "raft/driver/driver_state.h"

struct sim_node *sim_running;

/* ---- Payloads ---- */

/*
 * Each command has one block for all nodes, which keeps a reference of its own: nothing is
 * allocated for an entry, and a reference that a driver has not given back shows in the end.
 */
enum { COMMAND_BYTES = sizeof(struct buf) + sizeof(uint64_t), CHUNK_COMMANDS = 1024 };

static uint8_t **chunks;
static uint64_t chunk_count;

static struct buf *command(uint64_t number)
{
    return (void *)&chunks[number / CHUNK_COMMANDS][number % CHUNK_COMMANDS * COMMAND_BYTES];
}

static void add_chunk(void)
{
    chunks = memory_realloc(chunks, (chunk_count + 1) * sizeof(*chunks));
    chunks[chunk_count] = memory_alloc(CHUNK_COMMANDS * COMMAND_BYTES);
    for (uint64_t number = chunk_count++ * CHUNK_COMMANDS; number < chunk_count * CHUNK_COMMANDS;
         number++) {
        atomic_init(&command(number)->refs, 1);
        memcpy(command(number)->data, &number, sizeof(number));
    }
}

bool sim_payloads_clear(void)
{
    bool released = true;
    for (uint64_t number = 0; number < chunk_count * CHUNK_COMMANDS; number++)
        released = released && atomic_load(&command(number)->refs) == 1;
    while (chunk_count > 0)
        memory_free(chunks[--chunk_count]);
    return released;
}

struct buf *sim_payload_new(const struct sim_entry *entry)
{
    if (entry->kind == RAFT_ENTRY_NOOP)
        return NULL;
    if (entry->kind == RAFT_ENTRY_CONFIG)
        return buf_copy(entry->config->data, entry->config->bytes);
    while (entry->payload >= chunk_count * CHUNK_COMMANDS)
        add_chunk();
    struct buf *payload = command(entry->payload);
    payload->bytes = entry->bytes;
    return buf_ref(payload);
}

static uint64_t number_of(const struct buf *payload)
{
    uint64_t number;
    memcpy(&number, payload->data, sizeof(number));
    return number;
}

struct sim_entry sim_entry_of(struct sim_node *n, const struct raft_entry *entry)
{
    struct sim_entry e = {.term = entry->term, .kind = entry->kind};
    assert((entry->kind == RAFT_ENTRY_NOOP) == (entry->payload == NULL));
    if (entry->kind == RAFT_ENTRY_NOOP)
        return e;
    e.bytes = entry->payload->bytes;
    if (entry->kind == RAFT_ENTRY_CONFIG)
        e.config = sim_configs_add(n->configs, entry->payload->data, e.bytes);
    else
        e.payload = number_of(entry->payload);
    assert(e.config || entry->kind != RAFT_ENTRY_CONFIG);
    return e;
}

/* ---- The driver's calls of the core (ld --wrap) ---- */

size_t __real_raft_bytes(const struct raft_options *options);
size_t __wrap_raft_bytes(const struct raft_options *options);
struct raft *__real_raft_init(void *memory, const struct raft_options *options);
struct raft *__wrap_raft_init(void *memory, const struct raft_options *options);
void __real_raft_step(struct raft *r, const struct raft_event *event, struct raft_effects *out);
void __wrap_raft_step(struct raft *r, const struct raft_event *event, struct raft_effects *out);

size_t __wrap_raft_bytes(const struct raft_options *options)
{
    (void)options;
    return __real_raft_bytes(&sim_running->options);
}

struct raft *__wrap_raft_init(void *memory, const struct raft_options *options)
{
    struct sim_node *n = sim_running;
    assert(options->id == n->id && options->lease == n->options.lease);
    n->options.oldest_level = options->oldest_level;      /* no world has its own */
    memset(memory, 0xa5, __real_raft_bytes(&n->options)); /* it must not rely on zeroed memory */
    return __real_raft_init(memory, &n->options);
}

/* A step's write and sends are done once the driver steps again, calls the node, or returns. */
static void end_step(struct sim_node *n)
{
    if (!n->in_step)
        return;
    n->in_step = false;
    n->hooks->stepped(n->hooks->ctx, n, n->out);
}

void __wrap_raft_step(struct raft *r, const struct raft_event *event, struct raft_effects *out)
{
    struct sim_node *n = sim_running;
    end_step(n);
    n->core = r;
    n->out = out;
    n->step_kind = event->kind;
    n->hooks->stepping(n->hooks->ctx, n, event);
    __real_raft_step(r, event, out);
    n->in_step = true;
}

struct raft_driver *sim_node_enter(struct sim_node *n, uint64_t now_us)
{
    assert(!sim_running);
    sim_running = n;
    n->now_us = now_us;
    return n->driver;
}

void sim_node_leave(struct sim_node *n)
{
    assert(sim_running == n);
    end_step(n);
    sim_running = NULL;
}

/* ---- The driver's calls of the node ---- */

static void on_apply(void *ctx, const struct raft_entry *entries, uint32_t count)
{
    struct sim_node *n = ctx;
    end_step(n);
    for (uint32_t i = 0; i < count; i++) {
        struct sim_entry e = sim_entry_of(n, &entries[i]);
        if (n->hooks->apply)
            n->hooks->apply(n->hooks->ctx, n, entries[i].index, &e);
        buf_unref(entries[i].payload);
    }
}

static bool stamp(void *ctx, struct buf *payload)
{
    (void)ctx, (void)payload;
    return true;
}

static void on_read_done(void *ctx, uint64_t token, uint64_t index, bool ok)
{
    struct sim_node *n = ctx;
    end_step(n);
    if (n->hooks->read_done)
        n->hooks->read_done(n->hooks->ctx, n, &(struct raft_read_done){token, index, ok});
}

static int64_t room_bytes(void *ctx)
{
    return ((struct sim_node *)ctx)->store_free_bytes;
}

static bool is_crowded(void *ctx)
{
    return ((struct sim_node *)ctx)->crowded;
}

static bool frees_space(void *ctx, const struct buf *payload)
{
    struct sim_node *n = ctx;
    return n->hooks->frees_space && n->hooks->frees_space(n->hooks->ctx, number_of(payload));
}

static void on_forward_done(void *ctx, uint64_t seq, uint32_t count,
                            enum raft_net_forward_status status)
{
    struct sim_node *n = ctx;
    (void)status;
    if (n->hooks->forward_refused)
        n->hooks->forward_refused(n->hooks->ctx, seq, count);
}

static void on_change_done(void *ctx, uint64_t seq, enum raft_refusal refusal)
{
    (void)ctx, (void)seq, (void)refusal;
}

/* The modelled disk never changes what was written. */
static void on_damaged(void *ctx)
{
    report_fatal("node %ju takes its log for damaged", (uintmax_t)((struct sim_node *)ctx)->id);
}

static void on_amnesia(void *ctx, enum raft_amnesia whose, uint64_t index)
{
    struct sim_node *n = ctx;
    end_step(n);
    if (n->hooks->amnesia)
        n->hooks->amnesia(n->hooks->ctx, n, whose, index);
}

static bool is_known_boot_id(void *ctx, uint64_t boot_id)
{
    (void)ctx;
    return boot_id == 0; /* the modelled net has no handshake that could name another */
}

static void on_need_snapshot(void *ctx, uint64_t index)
{
    struct sim_node *n = ctx;
    end_step(n);
    if (n->hooks->need_snapshot)
        n->hooks->need_snapshot(n->hooks->ctx, n, index);
}

static void on_peer_changed(void *ctx, raft_id peer)
{
    (void)ctx, (void)peer;
}

static void ignore(void *ctx)
{
    (void)ctx;
}

/* ---- Requests ---- */

static void make_payloads(struct buf **payloads, const struct sim_entry *entries, uint32_t count)
{
    assert(count <= RAFT_MAX_PROPOSE);
    for (uint32_t i = 0; i < count; i++)
        payloads[i] = sim_payload_new(&entries[i]);
}

static void drop_payloads(struct buf **payloads, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        buf_unref(payloads[i]);
}

void sim_node_step(struct sim_node *n, struct raft_event *event, const struct sim_entry *entries)
{
    struct buf *payloads[RAFT_MAX_PROPOSE];
    uint32_t count = entries ? event->propose.count : 0;
    make_payloads(payloads, entries, count);
    raft_driver_step_with(n->driver, event, (struct payload_source){.payloads = payloads});
    drop_payloads(payloads, count);
}

enum raft_driver_sent sim_node_propose(struct sim_node *n, const struct sim_entry *entries,
                                       uint32_t count)
{
    struct buf *payloads[RAFT_MAX_PROPOSE];
    assert(count > 0);
    make_payloads(payloads, entries, count);
    enum raft_driver_sent sent =
        raft_driver_propose(n->driver, entries[0].payload, payloads, count);
    drop_payloads(payloads, count);
    return sent;
}

/* ---- The state machine ---- */

/* What one that has applied n->prefix up to `index` knows; the caller drops start->config. */
static void describe_store(const struct sim_node *n, uint64_t index,
                           struct raft_driver_start *start)
{
    start->applied_index = index;
    start->applied_term = index ? n->prefix[index - 1].term : 0;
    while (index > 0 && n->prefix[index - 1].kind != RAFT_ENTRY_CONFIG)
        index--;
    start->config_index = index;
    start->config = index ? sim_payload_new(&n->prefix[index - 1]) : NULL;
    start->level = index ? n->prefix[index - 1].config->decoded.level : 0;
}

void sim_node_install(struct sim_node *n, uint64_t index, const struct sim_entry *prefix)
{
    struct raft_driver_start store;
    n->prefix = prefix;
    describe_store(n, index, &store);
    raft_driver_installed(n->driver, index, store.applied_term, store.config_index, store.config);
    buf_unref(store.config);
    n->prefix = NULL;
}

struct booting {
    struct sim_node *node;
    uint64_t applied;
};

static int catch_up(void *ctx, uint64_t base_index, struct raft_driver_start *start)
{
    const struct booting *b = ctx;
    assert(start->applied_index == 0 && base_index <= b->applied);
    describe_store(b->node, b->applied, start);
    return 0;
}

static int sync_store(void *ctx)
{
    ((struct booting *)ctx)->node->synced = true;
    return 0;
}

/* ---- Life ---- */

void sim_node_init(struct sim_node *n, const struct raft_options *options,
                   const struct sim_hooks *hooks, struct sim_configs *configs)
{
    *n = (struct sim_node){.id = options->id,
                           .hooks = hooks,
                           .configs = configs,
                           .options = *options,
                           .peer_level = -1,
                           .store_free_bytes = SIM_FREE_BYTES,
                           .log_free_bytes = SIM_FREE_BYTES};
    sim_disk_init(&n->disk);
}

void sim_node_boot(struct sim_node *n, uint64_t applied, const struct sim_entry *prefix,
                   bool store_lost)
{
    const struct raft_driver_callbacks callbacks = {.ctx = n,
                                                    .apply = on_apply,
                                                    .stamp = stamp,
                                                    .read_done = on_read_done,
                                                    .room_bytes = room_bytes,
                                                    .is_crowded = is_crowded,
                                                    .frees_space = frees_space,
                                                    .forward_done = on_forward_done,
                                                    .change_done = on_change_done,
                                                    .damaged = on_damaged,
                                                    .amnesia = on_amnesia,
                                                    .is_known_boot_id = is_known_boot_id,
                                                    .need_snapshot = on_need_snapshot,
                                                    .peer_changed = on_peer_changed,
                                                    .changed = ignore};
    struct raft_net_identity identity = {.cluster = 1, .id = n->id};
    struct booting booting = {n, applied};
    struct raft_driver_start start = {.log_dir = "log",
                                      .lease = n->options.lease,
                                      .ctx = &booting,
                                      .catch_up = catch_up,
                                      .sync = sync_store};
    char why[RAFT_DRIVER_WHY_BYTES];
    assert(!n->up && sim_running == n);
    memcpy(identity.address, n->address, sizeof(identity.address));
    n->up = true;
    n->synced = false;
    n->prefix = prefix;
    n->loop = (struct sim_loop){.timer_at_us = UINT64_MAX};
    describe_store(n, store_lost ? 0 : applied, &start);
    if (raft_driver_init(&n->driver, NULL, &identity, &callbacks, why) < 0 ||
        raft_driver_start(n->driver, &start, why) < 0)
        report_fatal("node %ju does not start: %s", (uintmax_t)n->id, why);
    buf_unref(start.config);
    n->prefix = NULL;
}

/* The driver is closed only for its memory: the seams write and send nothing then. */
void sim_node_crash(struct sim_node *n, bool batch_survives)
{
    sim_running = n; /* a failed assertion may have left any node entered */
    raft_driver_close(n->driver, ignore, NULL);
    sim_loop_finish_closing(&n->loop);
    sim_running = NULL;
    n->up = n->in_step = false;
    n->driver = NULL;
    n->core = NULL;
    n->out = NULL;
    sim_disk_crash(&n->disk, batch_survives);
}

void sim_node_close(struct sim_node *n)
{
    if (n->up)
        sim_node_crash(n, false);
    sim_disk_close(&n->disk);
    sim_log_close(&n->log);
    *n = (struct sim_node){0};
}
