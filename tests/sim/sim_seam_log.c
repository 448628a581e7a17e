/* SPDX-License-Identifier: MIT */
/*
 * sim_seam_log.c - raft/log/log.h for the driver of a simulated node, over its struct sim_disk.
 *
 * As in the real log, a read sees what is durable when it is served: entries that a queued write
 * replaces are still there, and those that it appends are not.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "sim_node.h"

static struct sim_node *node_of(const struct raft_log *log)
{
    assert(log == &sim_running->log_seam);
    return sim_running;
}

static struct raft_entry entry_at(const struct sim_log *log, uint64_t index)
{
    const struct sim_entry *e = sim_log_at(log, index);
    return (struct raft_entry){index, e->term, e->kind, sim_payload_new(e)};
}

/* ---- Opening and closing ---- */

static void recover(struct raft_log *log, const struct sim_disk *disk,
                    struct raft_log_recovered *out)
{
    const struct sim_log *held = &disk->log;
    log->runs = memory_alloc((held->last - held->base + 1) * sizeof(*log->runs));
    *out = (struct raft_log_recovered){.hard = disk->hard,
                                       .base_index = held->base,
                                       .base_term = sim_log_term(held, held->base),
                                       .last_index = held->last,
                                       .runs = log->runs};
    for (uint64_t i = held->base + 1, term = 0; i <= held->last; i++) {
        if (held->entries[i - 1].term == term)
            continue;
        term = held->entries[i - 1].term;
        log->runs[out->run_count++] = (struct raft_term_run){.first = i, .term = term};
    }
    uint64_t index = sim_log_config_index(held, held->last);
    for (int k = 0; k < 2 && index > held->base; k++) {
        out->configs[k] = entry_at(held, index);
        log->configs[k] = out->configs[k].payload;
        index = sim_log_config_index(held, index - 1);
    }
}

int raft_log_open(const struct raft_log_options *options, struct raft_log **out,
                  struct raft_log_recovered *recovered, char why[RAFT_LOG_WHY_BYTES])
{
    (void)why;
    struct sim_node *n = sim_running;
    n->log_seam = (struct raft_log){.options = *options};
    recover(&n->log_seam, &n->disk, recovered);
    sim_log_restart(&n->log, n->disk.log.entries, n->disk.log.last);
    n->log.base = n->disk.log.base;
    *out = &n->log_seam;
    return 0;
}

void raft_log_restart(struct raft_log *log, uint64_t index, uint64_t term)
{
    struct sim_node *n = node_of(log);
    assert(n->synced); /* or the next crash would leave a gap */
    assert(term == n->prefix[index - 1].term);
    assert(sim_log_term(&n->log, index) != term); /* or acknowledged entries would be lost */
    sim_log_restart(&n->disk.log, n->prefix, index);
    sim_log_restart(&n->log, n->prefix, index);
}

void raft_log_close(struct raft_log *log)
{
    while (log->reads)
        sim_node_finish_read(node_of(log), -ESTALE, 0);
    memory_free(log->runs);
    buf_unref(log->configs[0]);
    buf_unref(log->configs[1]);
}

/* ---- Writing ---- */

void raft_log_submit(struct raft_log *log, const struct raft_log_write *write)
{
    struct sim_node *n = node_of(log);
    struct sim_write *w = memory_alloc(sizeof(*w) + write->count * sizeof(w->entries[0]));
    *w = (struct sim_write){.id = write->id,
                            .restart_index = write->restart_index,
                            .truncate_from = write->truncate_from,
                            .first = write->count ? write->entries[0].index : 0,
                            .reserve = n->out->write.reserve,
                            .has_hard = write->has_hard,
                            .hard = write->hard,
                            .count = write->count};
    for (uint32_t k = 0; k < w->count; k++) {
        assert(write->entries[k].index == w->first + k);
        w->entries[k] = sim_entry_of(n, &write->entries[k]);
    }
    if (w->restart_index) {
        assert(n->prefix && write->restart_term == n->prefix[w->restart_index - 1].term);
        w->prefix = memory_alloc(w->restart_index * sizeof(*w->prefix));
        memcpy(w->prefix, n->prefix, w->restart_index * sizeof(*w->prefix));
    }
    n->hooks->wrote(n->hooks->ctx, n, w);
    if (w->restart_index)
        sim_log_restart(&n->log, w->prefix, w->restart_index);
    if (w->truncate_from)
        sim_log_truncate(&n->log, w->truncate_from);
    for (uint32_t k = 0; k < w->count; k++)
        sim_log_append(&n->log, &w->entries[k]);
    sim_disk_submit(&n->disk, w);
    log->unpushed++;
}

void raft_log_push(struct raft_log *log)
{
    log->unpushed = 0;
}

void sim_node_persisted(struct sim_node *n, uint64_t write_id)
{
    n->log_seam.options.on_durable(n->log_seam.options.ctx, write_id);
}

/* Files go whole, and later: how much leaves the disk is up to the world. */
void raft_log_compact(struct raft_log *log, uint64_t index)
{
    sim_log_compact(&node_of(log)->log, index);
}

int64_t raft_log_room_bytes(struct raft_log *log)
{
    return node_of(log)->log_free_bytes;
}

struct raft_log_errors raft_log_errors(const struct raft_log *log)
{
    (void)log;
    return (struct raft_log_errors){0};
}

void raft_log_check(struct raft_log *log)
{
    (void)log; /* a simulated log has no files to lose */
}

const char *raft_log_dir(const struct raft_log *log)
{
    return log->options.dir;
}

/* ---- Reading ---- */

void raft_log_read(struct raft_log *log, const struct raft_log_read *read)
{
    struct sim_log_read **end = &log->reads;
    while (*end)
        end = &(*end)->next;
    *end = memory_alloc(sizeof(**end));
    **end = (struct sim_log_read){.read = *read};
}

static uint32_t read_entries(const struct sim_log *log, const struct raft_log_read *read,
                             uint64_t most_bytes,
                             struct raft_entry entries[RAFT_MAX_APPEND_ENTRIES])
{
    uint32_t count = 0;
    uint64_t bytes = 0;
    for (uint64_t i = read->first; i > log->base && i <= log->last && i <= read->last; i++) {
        bytes += sim_log_at(log, i)->bytes;
        if (count == RAFT_MAX_APPEND_ENTRIES || (count > 0 && bytes > most_bytes))
            break;
        entries[count++] = entry_at(log, i);
    }
    return count;
}

void sim_node_finish_read(struct sim_node *n, int error, uint64_t most_bytes)
{
    struct raft_entry entries[RAFT_MAX_APPEND_ENTRIES];
    struct sim_log_read *job = n->log_seam.reads;
    n->log_seam.reads = job->next;
    uint32_t count = error ? 0 : read_entries(&n->disk.log, &job->read, most_bytes, entries);
    job->read.on_read(job->read.ctx, (error || count) ? error : -ESTALE, entries, count);
    memory_free(job);
}
