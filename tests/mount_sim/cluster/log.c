/* SPDX-License-Identifier: MIT */
#include "cluster/log.h"

#include <stdio.h>

#include "base/memory.h"
#include "cluster/event.h"
#include "cluster/quorum.h"
#include "machine/fiber.h"
#include "machine/wrap.h"
#include "node/snapshot/compaction.h"
#include "schedule/outcome.h"
#include "store/store.h"

enum { MOST_ENTRIES = 16384, CONFIG_BYTES = 1024, SHOWN_BYTES = 40 };

static struct log_entry *entries[MOST_ENTRIES];
static uint64_t last_index;

uint64_t log_last_index(void)
{
    return last_index;
}

const struct log_entry *log_entry(uint64_t index)
{
    return entries[index];
}

uint64_t log_led_from_us(const struct log_entry *entry)
{
    uint64_t index = entry->raft.index;
    while (entries[index - 1]->raft.term == entry->raft.term)
        index--;
    return entries[index]->proposed_us;
}

/* ---- Names ---- */

#define NAME(op) [COMMAND_##op] = #op

/* clang-format off */
static const char *const operation_names[] = {
    NAME(SESSION), NAME(CREATE), NAME(MKDIR), NAME(SYMLINK), NAME(WRITE), NAME(SETATTR),
    NAME(UNLINK), NAME(RMDIR), NAME(RENAME), NAME(LINK), NAME(MKNOD), NAME(TMPFILE), NAME(DISCARD),
    NAME(FALLOCATE), NAME(SETXATTR), NAME(REMOVEXATTR), NAME(LOCK), NAME(UNLOCK), NAME(END_LEASE),
    NAME(EXPIRE), NAME(RENEW), NAME(END_REWRITE), NAME(AWAIT_LOCK), NAME(CANCEL_WAIT),
    NAME(TRANSACTION), [COMMAND_TRANSACTION_NO_GROWTH] = "TRANSACTION", NAME(TICK),
    NAME(RESUME_WAIT), NAME(CREATE_VOLUME), NAME(SET_VOLUME), NAME(REMOVE_VOLUME),
    NAME(ADD_CREDENTIAL), NAME(REMOVE_CREDENTIAL), NAME(FORGET_HISTORY), NAME(LAPSE), NAME(BATCH),
    NAME(MOVE_VOLUME)};
/* clang-format on */

static const char *const delegation_names[] = {[COMMAND_DELEGATE_TAKE] = "TAKE",
                                               [COMMAND_DELEGATE_RECALL] = "RECALL",
                                               [COMMAND_DELEGATE_RETURN] = "RETURN",
                                               [COMMAND_DELEGATE_REVOKE] = "REVOKE"};

#define NAME_IN(names, k) ((k) < sizeof(names) / sizeof(*(names)) && (names)[k] ? (names)[k] : "?")

const char *command_name(const struct command *c)
{
    return c->op == COMMAND_DELEGATE ? NAME_IN(delegation_names, c->mode)
                                     : NAME_IN(operation_names, (unsigned)c->op);
}

static void trace_command(const struct log_entry *e)
{
    const struct command *c = &e->command;
    char data[SHOWN_BYTES + 1] = "";
    for (size_t i = 0; c->op != COMMAND_BATCH && i < c->data_bytes && i < SHOWN_BYTES; i++) {
        const char byte = ((const char *)c->data)[i];
        data[i] = (char)(byte >= ' ' && byte <= '~' ? byte : '.');
    }
    trace_line(
        TRACE_LOG, "entry %ju from n%d seq=%ju: %s ino=%jx%s%s%s%s%s mode=%o at=%ju size=%ju %s",
        e->raft.index, e->node + 1, c->seq, command_name(c), c->ino,
        c->flags & COMMAND_TRUNCATE ? " truncate" : "", c->flags & COMMAND_APPEND ? " append" : "",
        c->claim ? " claim" : "", c->ends_claim ? " ends" : "", c->if_version ? " if" : "", c->mode,
        c->offset, c->size, data);
}

/* ---- Appending ---- */

static bool is_delegation(const struct command *c, uint32_t mode)
{
    return c->op == COMMAND_DELEGATE && c->mode == mode;
}

/* The node whose lease or delegation this command is aimed at; or -1. */
static int victim_of(const struct command *c)
{
    const bool ends_lease = c->op == COMMAND_LAPSE || c->op == COMMAND_END_LEASE;
    if (!ends_lease && !is_delegation(c, COMMAND_DELEGATE_RECALL) &&
        !is_delegation(c, COMMAND_DELEGATE_REVOKE))
        return -1;
    for (uint64_t i = last_index; i > 0; i--) {
        const struct log_entry *e = entries[i];
        const bool has_taken = is_delegation(&e->command, COMMAND_DELEGATE_TAKE) &&
                               e->command.uid == c->uid && e->has_result && e->status == 0;
        if (e->node >= 0 && (ends_lease ? e->command.session == c->owner : has_taken))
            return e->node;
    }
    return -1;
}

static void note_command(struct log_entry *e)
{
    const struct buf *payload = e->raft.payload;
    if (!command_decode(&e->command, e->groups, payload->data, payload->bytes))
        fail("a command cannot be decoded");
    digest(payload->data, payload->bytes);
    tally("command", command_name(&e->command));
    if (trace_level >= TRACE_LOG)
        trace_command(e);
    event_raise(e->node, NULL, "commits", command_name(&e->command));
    const int victim = victim_of(&e->command);
    if (victim >= 0)
        event_raise(victim, NULL, "suffers", command_name(&e->command));
}

void log_append(const struct raft_entry *entry, int node, uint64_t proposed_us)
{
    if (++last_index == MOST_ENTRIES)
        fail("hang: the log grows without end");
    struct log_entry *e = entries[last_index] = memory_alloc(sizeof(*e));
    *e = (struct log_entry){
        .raft = *entry, .node = node, .proposed_us = proposed_us, .committed_us = clock_us};
    e->raft.index = last_index;
    for (int i = 0; i < NODES; i++)
        e->applied_us[i] = NEVER;
    if (entry->kind == RAFT_ENTRY_COMMAND)
        note_command(e);
}

void log_append_config(unsigned level, uint64_t term)
{
    uint8_t bytes[CONFIG_BYTES];
    struct raft_config *config = memory_zalloc(sizeof(*config));
    config->level = level;
    config->count = NODES;
    for (int i = 0; i < NODES; i++) {
        struct raft_member *member = &config->members[i];
        *member = (struct raft_member){.id = id_of_node(i), .voter = true};
        snprintf(member->name, sizeof(member->name), "n%d", i + 1);
        snprintf(member->address, sizeof(member->address), "n%d:1", i + 1);
    }
    const size_t used = raft_config_encode(config, bytes, sizeof(bytes));
    memory_free(config);
    log_append(&(struct raft_entry){.term = term,
                                    .kind = RAFT_ENTRY_CONFIG,
                                    .payload = buf_copy(bytes, (uint32_t)used)},
               -1, clock_us);
}

void log_init(unsigned level)
{
    last_index = 0;
    log_append_config(level, 1);
}

/* ---- What the nodes make of it ---- */

static void note_results(const struct store_entry *applied, const struct store_result *results,
                         int count)
{
    for (int i = 0; i < count; i++) {
        struct log_entry *e = entries[applied[i].index];
        if (e->node < 0)
            continue;
        if (e->has_result && e->status != results[i].status)
            fail("the nodes differ on the result of entry %ju", e->raft.index);
        if (!e->has_result && (results[i].status || results[i].replayed))
            trace(TRACE_LOG, "entry %ju gives %d%s", e->raft.index, results[i].status,
                  results[i].replayed ? ", replayed" : "");
        e->has_result = true;
        e->status = results[i].status;
        e->is_replayed = results[i].replayed;
        e->is_void = !results[i].author;
        e->ended_lease = results[i].ended_session ? results[i].ended_lease : 0;
    }
}

WRAP(int, store_apply, struct store *store, const struct store_entry *batch, uint32_t count,
     struct store_result *results)
{
    const int status = __real_store_apply(store, batch, count, results);
    note_results(batch, results, status < 0 ? 0 : (int)count);
    return status;
}

WRAP(int, store_apply_unsaved, struct store *store, const struct store_entry *batch, uint32_t count,
     struct store_result *results)
{
    const int applied = __real_store_apply_unsaved(store, batch, count, results);
    note_results(batch, results, applied);
    return applied;
}

/* node/dispatch.c calls this after each batch, and after a snapshot. */
void compaction_applied(struct compaction *compaction, uint64_t index, uint64_t log_bytes)
{
    (void)compaction;
    (void)log_bytes;
    const int node = fiber_node();
    trace(TRACE_REQUESTS, "n%d has applied entry %ju", node + 1, index);
    for (; index > 0 && entries[index]->applied_us[node] == NEVER; index--)
        entries[index]->applied_us[node] = clock_us;
}
