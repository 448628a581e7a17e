/* SPDX-License-Identifier: MIT */
#include "node/status/metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/build.h"
#include "base/number.h"
#include "daemon/exposition.h"
#include "node/status/status.h"
#include "node/status/watches/key_watch.h"

enum { LABELS_BYTES = 128 };

/* ---- Single numbers ---- */

static void add_consensus(struct metrics_page *p, const struct metrics_source *s)
{
    const struct raft_driver_status *raft = s->raft;
    const struct metric_number numbers[] = {
        {"quorum", "gauge", "Whether a majority of the voters is reachable.", raft->quorum},
        {"term", "gauge", "The Raft term.", raft->term},
        {"elections_total", "counter", "Leader changes seen by this node.", raft->elections},
        {"read_requests_total", "counter",
         "Round trips to the leader for reads that a read lease did not cover.",
         raft->read_requests},
        {"first_index", "gauge", "Index of the oldest entry in the log.", raft->base_index + 1},
        {"last_index", "gauge", "Index of the last entry in the log.", raft->last_index},
        {"commit_index", "gauge", "Index of the last committed entry.", raft->commit_index},
        {"applied_index", "gauge", "Index of the last applied entry.", s->store->applied_index},
        {"snapshot_index", "gauge", "Index of the newest snapshot.", s->snapshot->index},
        {"feature_level", "gauge", "Feature level of the cluster.", s->level},
        {"refused_connections_total", "counter",
         "Connections refused because the peer was not admitted.", raft->refusals},
        {"bad_inputs_total", "counter", "Connections closed because of malformed input.",
         raft->bad_inputs},
    };
    metric_add_numbers(p, numbers, sizeof(numbers) / sizeof(numbers[0]));
}

static void add_space(struct metrics_page *p, const struct metrics_source *s)
{
    const struct raft_driver_member_status *self = raft_status_find(s->raft, s->identity->id);
    struct raft_disk_state disk = self ? self->disk : (struct raft_disk_state){0};
    const struct metric_number numbers[] = {
        {"keys", "gauge", "Files and symbolic links in the tree.", s->store->keys},
        {"content_bytes", "gauge", "Total size of the files in the tree.", s->store->bytes},
        {"stored_bytes", "gauge",
         "Space that the tree occupies in this node's store, as df reports it.", s->stored_bytes},
        {"log_bytes", "gauge", "Disk space used by the Raft log.", s->log_bytes},
        {"snapshot_bytes", "gauge", "The size of the newest snapshot.", s->snapshot->bytes},
        {"writable_bytes", "gauge", "Space available for writing, as df reports it.",
         s->writable_bytes},
        {"disk_free_bytes", "gauge", "Free space on the disk of the data directory.",
         s->disk.free_bytes},
        {"disk_size_bytes", "gauge", "Size of the disk of the data directory.",
         s->disk.total_bytes},
        {"disk_full", "gauge",
         "Whether the disk of the data directory is full, or no log file can be created on it.",
         disk.full},
        {"disk_stalled", "gauge", "Whether a write to the data directory is stalled.",
         disk.stalled},
        {"history_bytes", "gauge", "Size of history.db and its values.", s->history.file_bytes},
        {"history_limit_bytes", "gauge",
         "Size limit of the history that is in effect; 0 while it is off or paused.",
         s->history.limit_bytes},
        {"history_shrunk", "gauge", "Whether changes were evicted early for lack of disk space.",
         s->history.fault == RECORDER_SHRUNK},
        {"history_paused", "gauge", "Whether the history is on, but records nothing.",
         s->history.fault == RECORDER_DISK_FULL || s->history.fault == RECORDER_FAILED},
    };
    metric_add_numbers(p, numbers, sizeof(numbers) / sizeof(numbers[0]));
    const struct metric_number journal = {"disk_journal_missing", "gauge",
                                          "Whether the data directory is on ext4 without a "
                                          "journal, where a power cut can destroy it.",
                                          s->journal == JOURNAL_MISSING};
    if (s->journal != JOURNAL_UNKNOWN)
        metric_add_numbers(p, &journal, 1);
}

static void add_scrub(struct metrics_page *p, const struct scrub_state *scrub)
{
    const struct metric_number numbers[] = {
        {"scrub_running", "gauge", "Whether a scrub is in progress.", scrub->running},
        {"scrub_timestamp_seconds", "gauge", "When the last scrub ended; 0 if none has.",
         (uint64_t)scrub->ended_s},
    };
    metric_add_numbers(p, numbers, sizeof(numbers) / sizeof(numbers[0]));
    metric_add_duration(p, "scrub_duration_seconds", "How long the last scrub took.",
                        scrub->duration_ms);
    metric_begin(p, "scrub_result", "gauge", "1 for the result of the last scrub.");
    for (enum scrub_result r = SCRUB_RESULT_NEVER; r < SCRUB_RESULT_END; r++)
        metric_add_labelled(p, "scrub_result", "result", scrub_result_name(r), r == scrub->result);
}

static void add_clients(struct metrics_page *p, const struct clients_counts *clients)
{
    const struct metric_number numbers[] = {
        {"clients", "gauge", "Clients that are connected to this member.", clients->connected},
        {"clients_limit", "gauge", "The most clients that this member serves.", clients->limit},
        {"client_refusals_total", "counter",
         "Connections to -client-addr that were ended for a wrong key, bad input or a limit.",
         clients->refused},
        {"client_copies_made_total", "counter", "Copies of volumes that were made for clients.",
         clients->copies},
    };
    metric_add_numbers(p, numbers, sizeof(numbers) / sizeof(numbers[0]));
}

/* By ID: any user may read the metrics, and raftfs-http serves them without a token. */
static void add_volumes(struct metrics_page *p, const struct array *volumes)
{
    static const char *const gauges[][2] = {
        {"volume_bytes", "Bytes that count against a volume's quota."},
        {"volume_quota_bytes", "A volume's quota of bytes."},
        {"volume_files", "Names that count against a volume's quota."},
        {"volume_quota_files", "A volume's quota of names."},
    };
    const struct store_volume *all = (const void *)volumes->data;
    size_t count = volumes->bytes / sizeof(*all);
    for (size_t k = 0; count && k < sizeof(gauges) / sizeof(gauges[0]); k++) {
        metric_begin(p, gauges[k][0], "gauge", gauges[k][1]);
        for (const struct store_volume *v = all; v < all + count; v++) {
            const uint64_t values[] = {v->bytes, v->quota_bytes, v->files, v->quota_files};
            char id[16];
            snprintf(id, sizeof(id), "%" PRIu32, v->id);
            metric_add_labelled(p, gauges[k][0], "volume", id, values[k]);
        }
    }
}

/* ---- Identity and role ---- */

static void add_node(struct metrics_page *p, const struct metrics_source *s)
{
    static const char *const roles[] = {"leader", "follower", "candidate", "learner"};
    metric_begin(p, "info", "gauge", "Version of the running daemon.");
    metric_add_labelled(p, "info", "version", build_text, 1);
    metric_begin(p, "role", "gauge", "1 for the node's current role; a learner does not vote.");
    for (size_t i = 0; i < sizeof(roles) / sizeof(roles[0]); i++)
        metric_add_labelled(p, "role", "role", roles[i],
                            strcmp(roles[i], status_role(s->raft)) == 0);
}

/* While a member is being replaced, two have its name: shows the one that still counts. */
static bool is_shown(const struct raft_driver_member_status *m)
{
    return m->member.replaces == 0;
}

static void add_members(struct metrics_page *p, const struct raft_driver_status *raft)
{
    const struct raft_driver_member_status *end = raft->members + raft->member_count, *m;
    metric_begin(p, "member_up", "gauge", "Whether this node and the leader reach a member.");
    for (m = raft->members; m < end; m++)
        if (is_shown(m))
            metric_add_labelled(p, "member_up", "member", m->member.name, m->up);
    metric_begin(p, "member_voter", "gauge", "Whether a member votes.");
    for (m = raft->members; m < end; m++)
        if (is_shown(m))
            metric_add_labelled(p, "member_voter", "member", m->member.name, m->member.voter);
    if (raft->role != RAFT_LEADER)
        return; /* others do not know */
    metric_begin(p, "member_lag_entries", "gauge",
                 "Replication lag of a member, in entries. Only the leader reports it.");
    for (m = raft->members; m < end; m++)
        if (is_shown(m))
            metric_add_labelled(p, "member_lag_entries", "member", m->member.name,
                                excess_of(raft->last_index, m->match));
}

static void add_clocks(struct metrics_page *p, const struct metrics_source *s)
{
    metric_begin(p, "member_clock_offset_seconds", "gauge",
                 "How far a member's clock is ahead of most members', or else of this node's.");
    for (uint32_t i = 0; i < s->raft->member_count; i++)
        if (is_shown(&s->raft->members[i]) && s->clocks->members[i].known)
            text_add(&p->text, "raftfs_member_clock_offset_seconds{%s,member=\"%s\"} %.3f\n",
                     p->labels, s->raft->members[i].member.name,
                     (double)s->clocks->members[i].offset_ms / 1000);
}

static void add_keys(struct metrics_page *p, const struct metrics_source *s)
{
    metric_begin(p, "member_keys_differ", "gauge",
                 "Whether a member that is up accepts other cluster keys than this node.");
    for (uint32_t i = 0; i < s->raft->member_count; i++)
        if (is_shown(&s->raft->members[i]) && s->details[i].keys)
            metric_add_labelled(p, "member_keys_differ", "member", s->raft->members[i].member.name,
                                key_watch_differ(s->own_keys, s->details[i].keys));
}

/* ---- What happened ---- */

/* `labels`: of this histogram alone, with a comma in front, or empty. */
static void add_histogram(struct metrics_page *p, const char *name, const char *labels,
                          const struct histogram *h)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) {
        char limit[32] = "+Inf";
        if (i < HISTOGRAM_BUCKETS - 1)
            snprintf(limit, sizeof(limit), "%.9g", (double)histogram_limit_us(i) / 1e6);
        count += h->counts[i];
        text_add(&p->text, "raftfs_%s_bucket{%s%s,le=\"%s\"} %" PRIu64 "\n", name, p->labels,
                 labels, limit, count);
    }
    text_add(&p->text, "raftfs_%s_sum{%s%s} %.6f\n", name, p->labels, labels,
             (double)h->sum_us / 1e6);
    text_add(&p->text, "raftfs_%s_count{%s%s} %" PRIu64 "\n", name, p->labels, labels, count);
}

static bool is_empty(const struct histogram *h)
{
    uint64_t count = 0;
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++)
        count += h->counts[i];
    return count == 0;
}

/* Omits operations that were never used, which would be most of the text. */
static void add_histograms(struct metrics_page *p, const struct metrics_source *s)
{
    metric_begin(p, "change_duration_seconds", "histogram",
                 "Latency of changes made on this node, until committed and applied.");
    add_histogram(p, "change_duration_seconds", "", s->changes_took);
    metric_begin(p, "log_sync_duration_seconds", "histogram",
                 "Latency of Raft log writes, until durable.");
    add_histogram(p, "log_sync_duration_seconds", "", s->log_took);
    metric_begin(p, "fuse_duration_seconds", "histogram",
                 "Latency of file operations on this mount.");
    for (uint32_t opcode = 0; opcode < OPCODE_COUNT; opcode++) {
        char label[64];
        if (is_empty(&s->fuse->took[opcode]))
            continue;
        snprintf(label, sizeof(label), ",operation=\"%s\"", opcode_name(opcode));
        add_histogram(p, "fuse_duration_seconds", label, &s->fuse->took[opcode]);
    }
}

size_t metrics_format(const struct metrics_source *s, char *out, size_t out_bytes)
{
    char labels[LABELS_BYTES];
    struct metrics_page p = {.text = {.out = out, .bytes = out_bytes}, .labels = labels};
    snprintf(labels, sizeof(labels), "cluster=\"%016" PRIx64 "\",node=\"%s\"", s->identity->cluster,
             s->identity->name);
    add_node(&p, s);
    metric_add_shared(&p, s->uptime_ms, s->fuse, s->overdue_rewrites);
    metric_add_health(&p, s->health, HEALTH_BY_MEMBER);
    metric_add_fallback(&p, s->falls_back, s->fuse);
    metric_add_stalls(&p, s->stalls);
    metric_add_timeouts(&p, s->timing_out);
    add_consensus(&p, s);
    add_members(&p, s->raft);
    add_clocks(&p, s);
    add_keys(&p, s);
    add_space(&p, s);
    add_scrub(&p, &s->scrub);
    if (s->clients)
        add_clients(&p, s->clients);
    add_volumes(&p, s->volumes);
    add_histograms(&p, s);
    return p.text.used;
}
