/* SPDX-License-Identifier: MIT */
/*
 * sim_rollback.c - rolled-back directories: a backup is taken, and restored later.
 *
 * The node loses its votes and acknowledgements since the backup. Consensus survives that only
 * while the others do not need them, so a backup is restored only if
 *
 *     every configuration that matters has a majority of disks without this one,
 *     such a majority holds all that this disk holds,
 *     the backup knows the configuration that is in force,
 *     and each other disk has seen this one's term, in which there is no candidate any more.
 *
 * Then the node either catches up normally, or a heartbeat proves the loss (core/amnesia.c) and it
 * resynchronizes under a new ID, like a wiped node. The core decides which, but the node must not
 * hang between the two, and no other node may be mistaken for a rolled-back one.
 */
#include <inttypes.h>

#include "sim_world.h"

static void back_up(struct sim_world *w, struct sim_slot *s)
{
    struct sim_backup *b = &s->backup;
    sim_disk_copy(&b->disk, &s->node.disk);
    b->taken = true;
    b->stored = s->stored;
    b->applied = s->applied;
    b->snapshot = s->snapshot;
    sim_trace_line(&w->trace,
                   "%12.6f node %-4" PRIu64 "        is BACKED UP: t%" PRIu64 " last %" PRIu64,
                   (double)w->now_us / 1e6, s->node.id, b->disk.hard.term, b->disk.log.last);
}

/* ---- Whether the others can do without what is lost ---- */

struct lost {
    const struct sim_world *world;
    const struct sim_slot *by;
};

static bool holds_it_too(const void *ctx, raft_id id)
{
    const struct lost *lost = ctx;
    const struct sim_log *log = &lost->by->node.disk.log;
    if (id == lost->by->node.id || sim_id_is_wiped(lost->world, id))
        return false;
    const struct sim_slot *s = &lost->world->slots[id % 10 - 1];
    return !s->went_back &&
           sim_log_term(&s->node.disk.log, log->last) == sim_log_term(log, log->last);
}

static bool terms_are_past(const struct sim_world *w, const struct sim_slot *by)
{
    uint64_t term = by->node.disk.hard.term;
    for (uint32_t i = 0; i < w->swarm.slots; i++) {
        const struct sim_slot *s = &w->slots[i];
        bool counts_votes = s->node.up && s->role != RAFT_FOLLOWER && s->role != RAFT_LEADER &&
                            raft_vote(s->node.core) == s->node.id;
        bool stands = counts_votes && s->term <= term;
        if (s != by && s->node.disk.hard.term != 0 && (s->node.disk.hard.term < term || stands))
            return false;
    }
    return true;
}

static bool is_dispensable(const struct sim_world *w, const struct sim_slot *s)
{
    const struct sim_log *backup = &s->backup.disk.log;
    struct lost lost = {.world = w, .by = s};
    return s->life + 1 < SIM_MAX_LIVES && !s->went_back && terms_are_past(w, s) &&
           sim_log_config_index(backup, backup->last) >= sim_config_in_force(w) &&
           sim_may_do_without(w, s, holds_it_too, &lost);
}

static void restore_old_disk(struct sim_world *w, struct sim_slot *s)
{
    const struct sim_backup *b = &s->backup;
    sim_trace_line(
        &w->trace, "%12.6f node %-4" PRIu64 "        GOES BACK from t%" PRIu64 " last %" PRIu64,
        (double)w->now_us / 1e6, s->node.id, s->node.disk.hard.term, s->node.disk.log.last);
    s->went_back = true;
    s->lost_term = s->node.disk.hard.term;
    s->lost_last = s->node.disk.log.last;
    sim_disk_copy(&s->node.disk, &b->disk);
    s->durable_term = b->disk.hard.term;
    s->stored = b->stored;
    s->applied = b->applied;
    s->snapshot = b->snapshot;
    w->history.went_back++;
}

void sim_rollback(struct sim_world *w, struct sim_slot *s)
{
    if (!s->node.up)
        return;
    if (!s->backup.taken || sim_chance(&w->rng, 300)) {
        back_up(w, s);
    } else if (is_dispensable(w, s)) {
        sim_fault_crash(w, s);
        if (is_dispensable(w, s)) /* still, with what has reached its disk in the end */
            restore_old_disk(w, s);
    }
}

static bool differs_from_committed(const struct sim_world *w, const struct sim_slot *s,
                                   uint64_t index)
{
    return index > 0 && index <= w->history.commit && index <= s->node.disk.log.last &&
           sim_log_term(&s->node.disk.log, index) != w->history.committed[index - 1].entry.term;
}

void sim_rollback_proven(struct sim_world *w, struct sim_slot *s, enum raft_amnesia whose,
                         uint64_t index)
{
    bool lacks = s->node.disk.hard.term < s->lost_term || s->node.disk.log.last < s->lost_last ||
                 differs_from_committed(w, s, index);
    if (whose != RAFT_AMNESIA_OWN || !s->went_back || !lacks) {
        sim_world_fail(
            w, "15: node %" PRIu64 " finds that %s lacks entry %" PRIu64 ", which is not so",
            s->node.id, whose == RAFT_AMNESIA_OWN ? "it" : "its leader", index);
        return;
    }
    w->history.proven++;
    sim_world_schedule(
        w, sim_below(&w->rng, w->swarm.election_us),
        (struct sim_event){
            .kind = SIM_RESYNCHRONIZES, .slot = s->index, .life = s->life, .boot = s->boots});
}
