/* SPDX-License-Identifier: MIT */
/*
 * cluster.c - nodes over one ordered log, in place of Raft.
 *
 * A node is the real store, applier, changes, barriers and leader's duties, wired as in node/loop.c
 * and node/dispatch.c. So EROFS and ETIMEDOUT come about as they really do. Each has a link up to
 * the log and one down from it. What arrives up there is committed at once.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/memory.h"
#include "base/number.h"
#include "base/thread.h"
#include "daemon/mount_slot.h"
#include "explore.h"
#include "formats/level.h"
#include "fuse/buffer/buffer.h"
#include "fuse/buffer/state.h"
#include "node/applier.h"
#include "node/requests/barriers.h"
#include "node/requests/leases.h"
#include "node/requests/overdue.h"
#include "node/requests/revoking.h"
#include "store/snapshot/install.h"
#include "store/snapshot/snapshot.h"

enum { MOST_ENTRIES = 4096 };

struct message {
    struct list_link link;
    enum { PROPOSE, ASK_INDEX, COMMITTED, INDEX, FULL, NEW_LEADER, SNAPSHOT, INSTALLED } kind;
    uint64_t due_us, number, index;
    struct buf *command;
};

struct line {
    struct list messages;
    unsigned cuts, drops;
    struct node *node;
};

struct node {
    struct mount *_Atomic mount;
    raft_id id, leader; /* that it knows */
    char dir[128], snapshot[256];
    struct loop *loop;
    struct inbox inbox;
    struct backend backend;
    struct store *store;
    struct applier *applier;
    struct contact contact;
    struct changes *changes;
    struct barriers *barriers;
    struct leases leases;
    struct overdue overdue;
    struct revoking revoking;
    struct line up, down;
    struct list arrived;
    uint64_t received, silent_since_us, troubled_until_us, lone_changes[256];
    unsigned silences, blind;
    bool is_installing;
};

bool had_faults, had_full_disks, had_lapse;
static struct node nodes[NODES];
static struct buf *entries[MOST_ENTRIES];
static uint64_t last_index;
static raft_id leader = 1;
static int holder; /* the node that has last asked for a delegation */
static unsigned running_faults, full_disks;

/* ---- The log and its links ---- */

static void post(struct list *to, struct message message)
{
    struct message *copy = memory_alloc(sizeof(*copy));
    *copy = message;
    list_push_back(to, &copy->link);
}

static void send_on(struct line *line, struct message message)
{
    message.due_us = clock_us + roll(plan.link_us) + (chance(20) ? roll(20 * plan.link_us) : 0);
    post(&line->messages, message);
    fiber_wake(line);
}

static void hand_to(struct node *n, struct message message)
{
    post(&n->arrived, message);
    loop_wake(n->loop);
}

static void note_entry(const struct node *n, const struct buf *entry)
{
    static const char *const names[] = {
        [COMMAND_CREATE] = "CREATE",           [COMMAND_WRITE] = "WRITE",
        [COMMAND_SETATTR] = "SETATTR",         [COMMAND_UNLINK] = "UNLINK",
        [COMMAND_RENAME] = "RENAME",           [COMMAND_LOCK] = "LOCK",
        [COMMAND_UNLOCK] = "UNLOCK",           [COMMAND_AWAIT_LOCK] = "AWAIT_LOCK",
        [COMMAND_END_REWRITE] = "END_REWRITE", [COMMAND_LAPSE] = "LAPSE",
        [COMMAND_DELEGATE] = "DELEGATE",       [COMMAND_BATCH] = "BATCH"};
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct command c;
    if (!command_decode(&c, groups, entry->data, entry->bytes))
        fail("a command cannot be decoded");
    outcome->counts[BATCHES] += c.op == COMMAND_BATCH;
    had_lapse |= c.op == COMMAND_LAPSE;
    trace("        log %ju from n%ju seq=%ju: %s ino=%jx%s%s%s%s%s mode=%o at=%ju size=%ju '%.*s'",
          last_index, n->id, c.seq, names[c.op] ? names[c.op] : "other", c.ino,
          c.flags & COMMAND_TRUNCATE ? " truncate" : "", c.flags & COMMAND_APPEND ? " append" : "",
          c.claim ? " claim" : "", c.ends_claim ? " ends" : "", c.if_version ? " if" : "", c.mode,
          c.offset, c.size, c.op == COMMAND_BATCH ? 0 : (int)c.data_bytes, (const char *)c.data);
    if (c.op == COMMAND_DELEGATE && c.mode == COMMAND_DELEGATE_TAKE)
        holder = n->loop->node;
    if (c.op == COMMAND_DELEGATE && c.mode == COMMAND_DELEGATE_RECALL)
        cluster_tempt(holder, 15);
}

static void append(struct node *n, const struct message *m)
{
    if (full_disks && command_grows(m->command)) {
        send_on(&n->down, (struct message){.kind = FULL, .number = m->number});
        return;
    }
    if (++last_index == MOST_ENTRIES)
        fail("hang: the log grows without end");
    command_stamp(m->command, (UINT64_C(1800000000) * SECOND + ++clock_us) * 1000);
    entries[last_index] = m->command;
    outcome->counts[ENTRIES]++;
    digest(m->command->data, m->command->bytes);
    note_entry(n, m->command);
    for (int i = 0; i < NODES; i++)
        send_on(&nodes[i].down, (struct message){.kind = COMMITTED, .index = last_index});
}

/* A cut line keeps its messages for later, or drops them. */
static void *carry(void *arg)
{
    struct line *line = arg;
    struct node *n = line->node;
    for (;;) {
        struct message *m = list_entry(list_first(&line->messages), struct message, link);
        if (!m || (line->cuts && !line->drops) || m->due_us > clock_us) {
            fiber_wait(line, m && m->due_us > clock_us ? m->due_us : NEVER);
            continue;
        }
        list_remove(&m->link);
        if (!line->cuts && m->kind == PROPOSE)
            append(n, m);
        else if (!line->cuts && m->kind == ASK_INDEX)
            send_on(&n->down,
                    (struct message){.kind = INDEX, .number = m->number, .index = last_index});
        else if (!line->cuts)
            hand_to(n, *m);
        memory_free(m);
    }
    return NULL;
}

/* ---- raft/driver/driver.h ---- */

WRAP(raft_id, raft_driver_leader, const struct node *n)
{
    return n->leader;
}

WRAP(bool, raft_driver_leads, const struct node *n)
{
    return n->leader == n->id && leader == n->id && !n->silences;
}

WRAP(enum raft_driver_sent, raft_driver_propose, struct node *n, uint64_t seq,
     struct buf *const *payloads, uint32_t count)
{
    for (uint32_t i = 0; n->leader && i < count; i++)
        send_on(&n->up,
                (struct message){.kind = PROPOSE,
                                 .number = seq + i,
                                 .command = buf_copy(payloads[i]->data, payloads[i]->bytes)});
    if (n->leader)
        cluster_tempt(n->loop->node, 3);
    return n->leader ? RAFT_SENT_FORWARDED : RAFT_SENT_NOWHERE;
}

WRAP(bool, raft_driver_read, struct node *n, uint64_t token)
{
    send_on(&n->up, (struct message){.kind = ASK_INDEX, .number = token});
    return true;
}

WRAP(struct raft_driver_status *, raft_driver_status, struct node *self)
{
    struct raft_driver_status *status = memory_zalloc(sizeof(*status));
    for (const struct node *n = nodes; n < nodes + NODES; n++)
        status->members[status->member_count++] = (struct raft_driver_member_status){
            .member.id = n->id,
            .contact_ms = n->silences && n != self ? (clock_us - n->silent_since_us) / MS : 0};
    return status;
}

WRAP(const void *, raft_net_details, const void *net, raft_id peer)
{
    (void)net, (void)peer;
    return NULL;
}

/* ---- backend.h ---- */

static bool has_read_lease(struct node *n, uint64_t applied)
{
    return n->leader && !n->up.cuts && !n->down.cuts && changes_session(n->changes) &&
           applied == last_index && chance(plan.lease_reads);
}

static bool is_current(void *ctx)
{
    return has_read_lease(ctx, store_applied_index(((struct node *)ctx)->store));
}

static bool has_leader(void *ctx)
{
    return ((struct node *)ctx)->leader != 0;
}

static void submit_barrier(void *ctx, struct backend_barrier *barrier)
{
    struct node *n = ctx;
    loop_wake(n->loop);
    if (barrier->takes_read_lease && has_read_lease(n, barriers_applied_index(n->barriers)))
        barrier->done(barrier, 0);
    else
        barriers_submit(n->barriers, barrier);
}

static void submit_command(void *ctx, struct backend_change *change)
{
    struct node *n = ctx;
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct command c;
    if (command_decode(&c, groups, change->command->data, change->command->bytes))
        n->lone_changes[c.ino % 251] +=
            command_content(&c) != COMMAND_KEEPS_CONTENT && !c.data_bytes;
    loop_wake(n->loop);
    changes_submit(n->changes, change);
}

static void cancel_barrier(void *ctx, struct backend_barrier *barrier)
{
    (void)ctx;
    barriers_cancel(barrier);
}

static void cancel_command(void *ctx, struct backend_change *change)
{
    struct node *n = ctx;
    loop_wake(n->loop);
    changes_cancel(n->changes, change);
}

static uint64_t session(void *ctx)
{
    return changes_session(((struct node *)ctx)->changes);
}

static uint64_t free_bytes(void *ctx)
{
    (void)ctx;
    return full_disks ? 0 : 1 << 30;
}

static bool writer(void *ctx, uint64_t id, char *name, size_t name_bytes)
{
    (void)ctx, (void)id, (void)name, (void)name_bytes;
    return false;
}

/* ---- A node's loop ---- */

static void on_result(void *ctx, const struct store_result *result)
{
    struct node *n = ctx;
    if (result->seq && result->session == changes_session(n->changes))
        trace("        n%ju has the result of seq=%ju: %d%s", n->id, result->seq, result->status,
              result->replayed ? ", replayed" : "");
    const bool opened = changes_applied(n->changes, result);
    if (n->mount)
        mount_locks_changed(n->mount, result);
    buf_unref(result->output);
    if (opened)
        barriers_session_open(n->barriers);
}

static void on_applied(void *ctx, uint64_t index, uint64_t log_bytes)
{
    (void)log_bytes;
    struct node *n = ctx;
    trace("        n%ju has applied %ju", n->id, index);
    if (n->mount)
        mount_note_applied(n->mount);
    barriers_applied(n->barriers, index);
}

static void receive_entries(struct node *n, uint64_t index)
{
    while (n->received < index && !n->is_installing) {
        struct raft_entry batch[8];
        const uint32_t count = (uint32_t)min_of(index - n->received, 1 + roll(COUNT(batch)));
        for (uint32_t i = 0; i < count; i++) {
            const uint64_t at = ++n->received;
            batch[i] = (struct raft_entry){at, 1, RAFT_ENTRY_COMMAND, buf_ref(entries[at])};
        }
        applier_add(n->applier, batch, count);
    }
}

static void install(void *ctx)
{
    struct node *n = ctx;
    uint64_t index, term;
    const int status = store_install(n->store, n->snapshot, &index, &term);
    if (status < 0)
        fail("a snapshot cannot be installed: %s", strerror(-status));
    applier_go_on(n->applier);
    hand_to(n, (struct message){.kind = INSTALLED, .index = index});
}

static void note_installed(struct node *n, uint64_t index)
{
    trace("        n%ju has jumped from %ju to %ju by a snapshot", n->id, n->received, index);
    outcome->counts[JUMPS]++;
    n->received = index;
    n->is_installing = false;
    n->troubled_until_us = max_of(n->troubled_until_us, clock_us);
    mount_snapshot_installed(n->mount);
    mount_locks_unknown(n->mount);
    mount_note_applied(n->mount);
    mount_events_missed(n->mount);
    barriers_applied(n->barriers, index);
    changes_resend(n->changes);
    send_on(&n->down, (struct message){.kind = COMMITTED, .index = last_index});
}

static void receive(int node)
{
    struct node *n = &nodes[node];
    for (struct list_link *link; (link = list_pop_front(&n->arrived));) {
        struct message *m = list_entry(link, struct message, link);
        if (m->kind == COMMITTED) {
            receive_entries(n, m->index);
        } else if (m->kind == INDEX) {
            barriers_read_done(n->barriers, m->number, m->index, true);
        } else if (m->kind == FULL) {
            changes_forwarded(n->changes, m->number, 1, RAFT_FORWARD_FULL, clock_us);
        } else if (m->kind == SNAPSHOT) {
            applier_call(n->applier, install, n);
        } else if (m->kind == INSTALLED) {
            note_installed(n, m->index);
        } else {
            n->leader = n->blind ? 0 : leader;
            changes_resend(n->changes);
            barriers_resend(n->barriers);
            contact_leader(&n->contact, n->leader != 0, clock_us);
        }
        memory_free(m);
    }
}

static uint64_t settle(struct node *n)
{
    struct raft_driver *driver = (struct raft_driver *)n;
    const uint64_t at_us = clock_us;
    contact_poll(&n->contact, at_us);
    changes_expire(n->changes, at_us);
    barriers_expire(n->barriers, at_us);
    uint64_t again_us = leases_pump(&n->leases, driver, &n->contact, n->mount, at_us);
    again_us = min_of(again_us, overdue_pump(&n->overdue, raft_driver_leads(driver), at_us));
    again_us = min_of(again_us, revoking_pump(&n->revoking, driver, n->leases.led_from_us, at_us));
    again_us = min_of(again_us, changes_pump(n->changes, driver, at_us));
    again_us = min_of(again_us, barriers_pump(n->barriers, driver, at_us));
    const bool waits = changes_pending(n->changes) || barriers_pending(n->barriers) ||
                       contact_is_lost(&n->contact);
    return min_of(again_us, clock_us + (waits ? CONTACT_POLL_MS : 500) * MS);
}

static void *run_loop(void *arg)
{
    struct node *n = arg;
    store_never_wait(true);
    for (;;) {
        loop_poll(n->loop, receive);
        loop_sleep(n->loop, settle(n));
    }
    return NULL;
}

/* ---- Faults ---- */

/* While its line is still cut: it will not see the entries that it has missed. */
static void jump(struct node *n)
{
    static bool is_taking;
    static const atomic_bool cancel;
    struct node *peer = &nodes[(n->id + roll(NODES - 1)) % NODES];
    struct snapshot taken;
    char dir[160];
    if (is_taking || n->is_installing || peer->is_installing ||
        store_applied_index(peer->store) <= n->received || applier_has_pending(n->applier))
        return;
    is_taking = n->is_installing = true;
    snprintf(dir, sizeof(dir), "%s/snapshots", peer->dir);
    const int status = snapshot_take(peer->store, dir, &cancel, &taken);
    is_taking = false;
    if (status < 0)
        fail("a snapshot cannot be taken: %s", strerror(-status));
    snprintf(n->snapshot, sizeof(n->snapshot), "%s/%s", dir, taken.name);
    hand_to(n, (struct message){.kind = SNAPSHOT});
}

static void elect(void)
{
    for (int tries = 0;
         tries < 20 && (tries == 0 || nodes[leader - 1].troubled_until_us > clock_us); tries++)
        leader = 1 + roll(NODES);
    trace("-- n%ju leads", leader);
    for (int i = 0; i < NODES; i++)
        if (!nodes[i].down.cuts)
            hand_to(&nodes[i], (struct message){.kind = NEW_LEADER});
}

static uint64_t any_length_us(void)
{
    static const uint64_t least_ms[] = {50, 800, 2200, 2200, 3200, 4200, 5200, 6500};
    const uint64_t us = least_ms[roll(COUNT(least_ms))] * MS;
    return us + roll(us / 2);
}

struct fault {
    enum { CUT, DEAF, STALL, PAUSE, OUTAGE, ELECTION, NO_SPACE, KINDS } kind;
    struct node *node;
    uint64_t us;
};

/* Deaf: what it sends is committed. Stalled: it still believes in its leader. */
static void *run_fault(void *arg)
{
    const struct fault f = *(struct fault *)arg;
    struct node *n = f.node;
    const bool cuts = f.kind != PAUSE, cuts_up = cuts && f.kind != DEAF, drops = chance(2);
    const bool is_silent = f.kind == CUT || f.kind == OUTAGE || f.kind == PAUSE;
    const uint64_t until_us = clock_us + f.us, noticed_us = 600 * MS + roll(900 * MS);
    const bool is_noticed = f.kind != STALL && noticed_us < f.us;
    memory_free(arg);
    n->troubled_until_us = max_of(n->troubled_until_us, until_us);
    n->up.cuts += cuts_up, n->up.drops += cuts_up && drops;
    n->down.cuts += cuts, n->down.drops += cuts && drops;
    if (is_silent && n->silences++ == 0)
        n->silent_since_us = clock_us;
    if (f.kind == PAUSE)
        n->loop->paused_until_us = max_of(n->loop->paused_until_us, until_us);
    if (noticed_us < f.us) {
        fiber_wait(NULL, clock_us + noticed_us);
        n->blind += cuts && is_noticed;
        hand_to(n, (struct message){.kind = NEW_LEADER});
        if (leader == n->id && f.kind != OUTAGE)
            elect();
    }
    fiber_wait(NULL, until_us);
    if (cuts && plan.jumps && is_noticed)
        jump(n);
    trace("-- n%ju is back", n->id);
    n->up.cuts -= cuts_up, n->up.drops -= cuts_up && drops;
    n->down.cuts -= cuts, n->down.drops -= cuts && drops;
    n->silences -= is_silent, n->blind -= is_noticed && cuts;
    fiber_wake(&n->up);
    send_on(&n->down, (struct message){.kind = COMMITTED, .index = last_index});
    if (drops || is_noticed || n->leader != leader)
        hand_to(n, (struct message){.kind = NEW_LEADER});
    running_faults--;
    return NULL;
}

static void *fill_disks(void *arg)
{
    had_full_disks = true;
    full_disks++;
    fiber_sleep((uintptr_t)arg);
    trace("-- there is space again");
    full_disks--;
    running_faults--;
    return NULL;
}

void cluster_tempt(int node, unsigned weight)
{
    static const char *const names[] = {"is cut off",
                                        "is deaf",
                                        "is stalled",
                                        "is paused",
                                        "and all lose the quorum",
                                        "calls an election",
                                        "finds full disks"};
    if (!plan.faults || roll(plan.fault_chance) >= weight)
        return;
    const struct fault f = {roll(KINDS), &nodes[chance(4) ? roll(NODES) : (unsigned)node],
                            any_length_us()};
    plan.faults--;
    had_faults = true;
    trace("-- n%ju %s, for %ju ms", f.node->id, names[f.kind], f.us / MS);
    if (f.kind == ELECTION) {
        elect();
        return;
    }
    for (struct node *n = nodes; n < nodes + NODES; n++) {
        if (n != f.node && f.kind != OUTAGE)
            continue;
        running_faults++;
        if (f.kind == NO_SPACE) {
            fiber_start(NULL, fill_disks, (void *)(uintptr_t)(f.us / 4));
            return;
        }
        struct fault *copy = memory_alloc(sizeof(*copy));
        *copy = (struct fault){f.kind, n, f.us};
        fiber_start(NULL, run_fault, copy);
    }
}

/* ---- Beginning and end ---- */

static void start_node(struct node *n, int i, const char *dir)
{
    char why[STORE_WHY_BYTES], path[160];
    struct store_options options = {.dir = n->dir, .incarnation = i + 1, .create = true};
    const struct store_entry config = {1, 1, STORE_ENTRY_CONFIG, "members", 7, LEVEL_HIGHEST, NULL};
    pthread_t thread;
    n->id = i + 1;
    n->loop = &loops[i];
    n->received = 1;
    fiber_join_loop(n->loop);
    snprintf(n->dir, sizeof(n->dir), "%s/%d", dir, i);
    snprintf(path, sizeof(path), "%s/snapshots", n->dir);
    mount_slot_connect(&n->mount, &options);
    if (mkdir(n->dir, 0700) < 0 || mkdir(path, 0700) < 0 ||
        store_open(&options, &n->store, why) < 0 ||
        store_apply(n->store, &config, 1, &(struct store_result){0}) < 0)
        fail("explorer: no store in %s", n->dir);
    inbox_init(&n->inbox, &n->loop->uv);
    contact_init(&n->contact, 5 * SECOND, clock_us);
    n->changes = changes_init(&n->contact, n->id, 1);
    n->barriers = barriers_init(&n->contact, false);
    n->applier = applier_init(&(struct applier_options){.store = n->store,
                                                        .inbox = &n->inbox,
                                                        .ctx = n,
                                                        .on_result = on_result,
                                                        .on_applied = on_applied});
    leases_init(&n->leases, 10 * SECOND, n->store, n->changes, &n->loop->uv, n->id);
    overdue_init(&n->overdue, n->store, n->changes, &n->loop->uv);
    revoking_init(&n->revoking, n->store, n->changes, 5 * SECOND, 10 * SECOND);
    n->backend = (struct backend){.ctx = n,
                                  .store = n->store,
                                  .is_current = is_current,
                                  .has_leader = has_leader,
                                  .barrier = submit_barrier,
                                  .change = submit_command,
                                  .cancel_barrier = cancel_barrier,
                                  .cancel_change = cancel_command,
                                  .session = session,
                                  .writer = writer,
                                  .free_bytes = free_bytes,
                                  .timeout_ms = 5000};
    thread_start(&thread, "loop", run_loop, n);
    hand_to(n, (struct message){.kind = NEW_LEADER});
    kernel_begin(i);
    struct mount *mount;
    snprintf(path, sizeof(path), "%d", i);
    if (mount_open(&(struct mount_options){.mountpoint = path,
                                           .fuse_options = "",
                                           .backend = &n->backend,
                                           .loop = &n->loop->uv,
                                           .inbox = &n->inbox},
                   &mount, why) < 0)
        fail("explorer: %s", why);
    n->mount = mount;
    fiber_join_loop(NULL);
}

void cluster_start(const char *dir)
{
    last_index = 1;
    for (struct node *n = nodes; n < nodes + NODES; n++) {
        n->up.node = n->down.node = n;
        list_init(&n->up.messages);
        list_init(&n->down.messages);
        list_init(&n->arrived);
    }
    for (int i = 0; i < NODES; i++)
        start_node(&nodes[i], i, dir);
    for (struct node *n = nodes; n < nodes + NODES; n++) {
        fiber_start(NULL, carry, &n->up);
        fiber_start(NULL, carry, &n->down);
    }
    fiber_sleep(SECOND);
}

static void on_volume(struct backend_change *change, int status, const struct store_result *result)
{
    if (status < 0 || result->status < 0)
        fail("explorer: no volume");
    fiber_wake(change);
}

void cluster_make_volume(uint64_t ino)
{
    const struct command command = {
        .op = COMMAND_CREATE_VOLUME, .ino = ino, .mode = COMMAND_BUFFERED_YES};
    struct backend_change change = {.command = command_encode(&command), .done = on_volume};
    submit_command(&nodes[0], &change);
    fiber_wait(&change, NEVER);
}

void cluster_save(void)
{
    for (struct node *n = nodes; n < nodes + NODES; n++) {
        store_truncate_wal(n->store);
        store_save(n->store);
    }
}

void cluster_configure(void)
{
    const uint64_t lease_us = (chance(2) ? 3 : 10) * SECOND;
    const uint32_t timeout_ms = chance(3) ? 5000 : 2000;
    for (struct node *n = nodes; n < nodes + NODES; n++) {
        n->backend.timeout_ms = timeout_ms;
        n->contact.timeout_us = timeout_ms * MS;
        n->mount->buffer->is_eager = plan.is_buffered && !chance(4);
        n->leases.length_us = lease_us;
    }
    if (chance(NODES))
        elect();
}

uint64_t cluster_lone_changes(int node, uint64_t ino)
{
    return nodes[node].lone_changes[ino % 251];
}

/* In a buffered volume, a node may have to wait for any other. */
bool cluster_was_troubled(int node, uint64_t since_us)
{
    bool was = false;
    for (int i = 0; i < NODES; i++)
        was |= (i == node || plan.is_buffered) &&
               (nodes[i].is_installing || nodes[i].troubled_until_us + 500 * MS > since_us);
    return was;
}

void cluster_sleep_through(int node)
{
    const uint64_t until_us = nodes[node].troubled_until_us;
    fiber_sleep(until_us > clock_us && chance(2) ? until_us - clock_us + roll(2 * plan.link_us)
                                                 : roll(4 * SECOND));
}

bool cluster_has_lost(int node)
{
    return buffer_has_losses(nodes[node].mount);
}

static const char *unrest(const struct node *n)
{
    struct store_totals own, first;
    store_totals(n->store, &own);
    store_totals(nodes[0].store, &first);
    if (n->mount->running || changes_pending(n->changes))
        return "something is still running";
    if (!list_is_empty(&n->mount->files.handles))
        return "a handle is left";
    if (contact_is_lost(&n->contact) || n->is_installing || own.applied_index != last_index)
        return "it does not catch up";
    return first.applied_index == last_index && own.fingerprint != first.fingerprint
               ? "its store differs"
               : NULL;
}

void cluster_await_rest(void)
{
    plan.faults = 0;
    while (running_faults)
        fiber_sleep(100 * MS);
    const uint64_t until_us = clock_us + 60 * SECOND;
    fiber_sleep(MS);
    for (int i = 0; i < NODES;) {
        const char *why = unrest(&nodes[i]);
        if (why && clock_us > until_us)
            fail("no rest: %s", why);
        if (why)
            fiber_sleep(100 * MS);
        i = why ? 0 : i + 1;
    }
}

/* ---- What the mount does beside serving, and must not do to this machine ---- */

#pragma GCC diagnostic ignored "-Wunused-parameter"

static bool is_mounted[NODES];

WRAP(int, fuse_session_mount, struct fuse_session *session, const char *mountpoint)
{
    char path[32];
    snprintf(path, sizeof(path), "/dev/fd/%d", open("/dev/null", O_RDWR));
    is_mounted[atoi(mountpoint)] = true;
    return __real_fuse_session_mount(session, path); /* only takes that descriptor */
}

WRAP(dev_t, mountpoint_device, const char *mountpoint)
{
    return is_mounted[atoi(mountpoint)] ? kernel_device(atoi(mountpoint)) : 0;
}

/* clang-format off */
WRAP(void, mountpoint_look_up_special, const char *mountpoint) {}
WRAP(void *, supervisor_start, const void *options) { return NULL; }
WRAP(void, relay_start, struct mount *m, bool read_only, bool is_private) {}
WRAP(int, guard_open_fusectl, void) { return -1; }
WRAP(void *, lock_record_open, const char *mountpoint, dev_t device) { return NULL; }
WRAP(uint32_t, lock_record_add, void *locks, const void *entry) { return 0; }
WRAP(void, lock_record_read_earlier, const char *mountpoint, void *found, void *ctx) {}
WRAP(int, fallocate64, int fd, int mode, off_t offset, off_t bytes) { return 0; }
WRAP(int, kill, pid_t pid, int signal) { fail("explorer: kill() is not modelled"); }
WRAP(int, posix_spawn, void) { fail("explorer: posix_spawn() is not modelled"); }
/* clang-format on */
