/* SPDX-License-Identifier: MIT */
#include "cluster/link.h"

#include "base/memory.h"
#include "base/number.h"
#include "cluster/driver.h"
#include "cluster/host.h"
#include "cluster/quorum.h"
#include "machine/clock.h"
#include "machine/random.h"

enum { NOTICES = NODES, SOURCES }; /* a queue for each sender, and one more */
enum { FAST_US = 100, SLOW_ONE_IN = 20, SLOW_FACTOR = 20 };

static struct list queues[NODES][SOURCES]; /* by receiver */
static struct list held[NODES][NODES];     /* likewise */
static bool holds[NODES];
static uint64_t delay_us;

static void drop(struct list *queue)
{
    for (struct list_link *link; (link = list_pop_front(queue));)
        message_free(list_entry(link, struct message, link));
}

void links_init(void)
{
    delay_us = FAST_US;
    for (int to = 0; to < NODES; to++) {
        for (int from = 0; from < SOURCES; from++)
            list_init(&queues[to][from]);
        for (int from = 0; from < NODES; from++)
            list_init(&held[to][from]);
    }
}

void links_choose_speed(void)
{
    delay_us = RANDOM_ONE_OF("speed of links", 0, FAST_US, 500, 2000, 6000);
}

uint64_t links_longest_us(void)
{
    return delay_us * SLOW_FACTOR;
}

/* ---- Sending ---- */

void message_free(struct message *m)
{
    for (uint32_t i = 0; m->payloads && i < m->count; i++)
        buf_unref(m->payloads[i]);
    memory_free(m->payloads);
    memory_free(m);
}

static struct message *copy_of(const struct message *message, int from, int to)
{
    const uint64_t who = (uint64_t)from * NODES + (uint64_t)to;
    const bool is_slow = random_chance("slow message", who, SLOW_ONE_IN);
    struct message *m = memory_alloc(sizeof(*m));
    *m = *message;
    m->sent_us = clock_us;
    m->due_us = clock_us + 1 + random_below("link", who, delay_us * (is_slow ? SLOW_FACTOR : 1));
    return m;
}

static void enqueue(int from, int to, struct message *m)
{
    const bool is_cut = from != NOTICES && from != to && (hosts[from].cuts || hosts[to].cuts);
    if (is_cut || !hosts[to].driver) {
        message_free(m);
        return;
    }
    list_push_back(&queues[to][from], &m->link);
    driver_wake(&hosts[to]);
}

void link_send(int from, int to, struct message message)
{
    message.from = from;
    struct message *m = copy_of(&message, from, to);
    if (holds[from] && m->kind == MESSAGE_FORWARD)
        list_push_back(&held[to][from], &m->link);
    else
        enqueue(from, to, m);
}

void link_notify(int to, struct message notice)
{
    enqueue(NOTICES, to, copy_of(&notice, NOTICES, to));
}

/* ---- Receiving ---- */

/* What a node has sent arrives also while it is paused, or after its daemon has ended. */
static bool is_open(int from, int to)
{
    if (from == NOTICES)
        return true;
    if (hosts[from].stalls || hosts[to].stalls)
        return false;
    return from == to ? quorum_answers(to) : !hosts[from].mutenesses && !hosts[to].deafnesses;
}

static struct message *find_next(int node)
{
    struct message *next = NULL;
    for (int from = 0; from < SOURCES; from++) {
        struct message *m = list_entry(list_first(&queues[node][from]), struct message, link);
        if (m && (!next || m->due_us < next->due_us) && is_open(from, node))
            next = m;
    }
    return next;
}

uint64_t links_due_us(int node)
{
    const struct message *next = find_next(node);
    return next ? next->due_us : NEVER;
}

bool links_carry_command(void)
{
    for (int to = 0; to < NODES; to++)
        for (int from = 0; from < NODES; from++)
            list_for_each_entry (const struct message, m, &queues[to][from], link)
                if (m->kind == MESSAGE_FORWARD || m->kind == MESSAGE_REPLICATED)
                    return true;
    return false;
}

struct message *link_receive(int node)
{
    struct message *next = find_next(node);
    if (!next || next->due_us > clock_us)
        return NULL;
    list_remove(&next->link);
    return next;
}

/* ---- Faults ---- */

void links_drop(int node, bool both_ways)
{
    for (int peer = 0; peer < NODES; peer++) {
        if (peer == node)
            continue;
        drop(&queues[node][peer]);
        if (both_ways)
            drop(&queues[peer][node]);
    }
    if (hosts[node].driver)
        return;
    drop(&queues[node][node]);
    drop(&queues[node][NOTICES]);
    for (int peer = 0; peer < NODES; peer++)
        drop(&held[node][peer]);
}

void links_note_change(int node)
{
    for (int peer = 0; peer < NODES; peer++) {
        if (peer == node)
            continue;
        link_notify(peer, (struct message){.kind = MESSAGE_PEER_CHANGED, .from = node});
        link_notify(node, (struct message){.kind = MESSAGE_PEER_CHANGED, .from = peer});
    }
}

void links_hold(int node)
{
    holds[node] = true;
    for (int to = 0; to < NODES; to++) {
        list_for_each (link, &queues[to][node]) {
            if (list_entry(link, struct message, link)->kind == MESSAGE_FORWARD) {
                list_remove(link);
                list_push_back(&held[to][node], link);
            }
        }
    }
}

void links_reconnect(int node)
{
    holds[node] = false;
    links_note_change(node);
}

void links_release(int node)
{
    for (int to = 0; to < NODES; to++)
        for (struct list_link *link; (link = list_pop_front(&held[to][node]));)
            enqueue(node, to, list_entry(link, struct message, link));
}
