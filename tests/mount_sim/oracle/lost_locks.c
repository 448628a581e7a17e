/* SPDX-License-Identifier: MIT */
#include "oracle/lost_locks.h"

#include <fcntl.h>
#include <string.h>

#include "base/number.h"
#include "cluster/restarts.h"
#include "oracle/calm.h"
#include "oracle/excuses.h"
#include "oracle/process_tree.h"
#include "schedule/outcome.h"

enum { CHECKED_DESCRIPTORS = 256, RECEIVER_US = SECOND + CALM_MOMENT_US };

struct array lost_files;

static bool is_lost_during(const struct lost_file *lost, struct span span, enum certainty how)
{
    return how == POSSIBLY ? lost->lapse->lapsed_us <= span.until_us
                           : lost->certain_us < span.from_us;
}

bool file_is_lost(const struct open_record *file, struct span span, enum certainty how)
{
    lost_files_for_each (lost)
        if (lost->file == file && is_lost_during(lost, span, how))
            return true;
    return false;
}

bool hold_excludes(const struct hold *hold, struct span span)
{
    return hold->is_granted && span_covers(hold->certain, span) &&
           !file_is_lost(hold->take->file, span, POSSIBLY) &&
           !lapses_include(hold->take->node, span, POSSIBLY);
}

bool hold_may_exclude(const struct hold *hold, int node, struct span span)
{
    lost_files_for_each (lost)
        if (lost->file == hold->take->file && lost->certain_us != NEVER &&
            us_after(lost->lapse->known_us, CALM_MOMENT_US) < span.from_us &&
            hold->take->end.us < lost->lapse->lapsed_us && calm_during(lost->lapse->node, span))
            return false;
    return hold_is_possible(hold, node, span) &&
           (node == hold->take->node || !lapses_include(hold->take->node, span, CERTAINLY));
}

/* ---- One process ---- */

static bool is_in_sight(const struct open_record *file, uint64_t us)
{
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (d->process->obstacles.visibility == TASK_VISIBLE &&
            tree_has_file(d->process, file, span_at(us), CERTAINLY))
            return true;
    return false;
}

/* The daemon of a new mount forgets a lock if its search, after a second, finds no holder. */
static bool may_be_forgotten(const struct open_record *file, uint64_t until_us)
{
    list_for_each_entry (const struct gap, gap, &gaps, link) {
        if (gap->node != file->open->node || gap->keeps_mount || gap->served_us < file->opened_us)
            continue;
        list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
            if (max_of(gap->served_us, us_after(gap->gone_us, SECOND)) <= d->since.us &&
                d->since.us <= until_us && !is_in_sight(file, d->since.us - 1))
                return excused("dead-lock-forgotten");
    }
    return false;
}

static bool is_alike(const struct open_record *file, const struct open_record *other)
{
    return file != other && file->ino == other->ino && file->open->node == other->open->node &&
           !((file->open->flags ^ other->open->flags) & O_ACCMODE);
}

static bool has_opener_closed(const struct open_record *file, uint64_t until_us)
{
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (d->process == file->open->process && d->close && d->close->begin.us <= until_us)
            return true;
    return false;
}

bool file_may_have_spare_twin(const struct open_record *file, struct span span)
{
    list_for_each_entry (const struct open_record, twin, &history.files, link)
        if (is_alike(file, twin) && twin->open->begin.us <= span.until_us &&
            !tree_has_file(twin->open->process, twin, span, CERTAINLY))
            return true;
    return false;
}

/* Whether its opener has received it again by then, after closing its own descriptors. */
static bool has_got_back(const struct open_record *file, uint64_t until_us)
{
    const struct process_record *opener = file->open->process;
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (d->process == opener && d->since.us > file->open->end.us + 1 &&
            d->since.us <= until_us &&
            !tree_has_file(opener, file, (struct span){d->since.us - 1, d->since.us}, CERTAINLY))
            return true;
    return false;
}

static bool has_received(const struct process_record *p, const struct open_record *file)
{
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (d->process == p && d->was_received)
            return true;
    return false;
}

/* A handle counts before the kernel has installed its descriptor. */
static bool receives_beside_an_open(const struct process_record *p, const struct open_record *lost,
                                    struct span span)
{
    uint64_t lapsed_us = NEVER;
    lost_files_for_each (each)
        if (each->file == lost)
            lapsed_us = min_of(lapsed_us, each->lapse->lapsed_us);
    if (!has_received(p, lost) ||
        tree_has_file(p, lost, (struct span){lapsed_us, span.from_us}, CERTAINLY))
        return false;
    list_for_each_entry (const struct open_record, file, &history.files, link)
        if (file->open->process == p && is_alike(file, lost) &&
            span_overlaps(span_of(file->open), span))
            return excused("receiver-is-opening");
    return false;
}

/* "Limits of fencing": where /proc does not show all descriptors, or not at once. */
static bool counts_as_having(const struct process_record *p, const struct open_record *file,
                             struct span span, enum certainty how)
{
    const bool is_opener = p == file->open->process;
    if (how == POSSIBLY)
        return tree_has_file(p, file, span, how) ||
               (is_opener && !tree_is_visible(p) &&
                calm_settled_us(p->node, file_closed_us(file)) >= span.from_us);
    if (!tree_is_visible(p) &&
        !(is_opener && p->obstacles.visibility == TASK_CLOSED &&
          !restarts_unmounted_between(p->node, file->opened_us, span.until_us)))
        return false;
    if (p->obstacles.padding + TASK_DESCRIPTORS > CHECKED_DESCRIPTORS &&
        (!is_opener || has_got_back(file, span.until_us)))
        span.from_us = us_before(span.from_us, RECEIVER_US);
    return tree_has_file(p, file, span, how) && !may_be_forgotten(file, span.until_us) &&
           !receives_beside_an_open(p, file, span);
}

bool process_has_lost(const struct process_record *p, struct span span, enum certainty how)
{
    lost_files_for_each (lost)
        if (is_lost_during(lost, span, how) && counts_as_having(p, lost->file, span, how))
            return true;
    return false;
}

static bool holds_through(const struct open_record *file, struct span span, enum certainty how)
{
    holds_for_each (hold)
        if (hold->take->file == file &&
            (how == POSSIBLY ? span_overlaps(hold->possible, span)
                             : hold->is_granted && span_covers(hold->certain, span)))
            return true;
    return false;
}

/* A process that was fenced has to take the lock again. */
static bool may_have_had_lost(const struct process_record *p)
{
    lost_files_for_each (lost)
        list_for_each_entry (const struct open_record, file, &history.files, link)
            if (file->ino == lost->file->ino && (file == lost->file || file->open->process != p) &&
                history_has_had(p, file))
                return true;
    return false;
}

/* It has opened the file itself, or has it from the opener by a line of parents that all keep it.
 */
static bool is_traceable(const struct process_record *p, const struct open_record *file,
                         struct span span)
{
    const struct process_record *opener = file->open->process;
    while (p != opener) {
        p = tree_parent(p, span, CERTAINLY);
        if (!p || !tree_has_file(p, file, span, CERTAINLY))
            return false;
    }
    p = tree_parent(opener, span, POSSIBLY);
    if (p && tree_has_file(p, file, span, POSSIBLY))
        return false; /* it has been sent there, and looks inherited */
    return !may_have_had_lost(opener) || holds_through(file, span, CERTAINLY);
}

/* The handle of a removed file ends at a crash, so it explains no descriptor. */
static bool may_have_ended_in_crash(const struct open_record *file, uint64_t until_us)
{
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call_may_remove(call) && call_names(call, file->open->path) &&
            restarts_crashed_between(file->open->node, max_of(file->opened_us, call->begin.us),
                                     until_us))
            return true;
    return false;
}

/* "Without a lock, it also does after a restart in place." */
static bool was_handed_over_unlocked(const struct open_record *file, const struct lapse *lapse,
                                     uint64_t until_us)
{
    list_for_each_entry (const struct gap, gap, &gaps, link)
        if (gap->node == lapse->node && gap->is_continued && gap->gone_us <= until_us &&
            max_of(lapse->lapsed_us, file->open->begin.us) <= gap->gone_us &&
            !holds_through(file, span_at(gap->gone_us), CERTAINLY))
            return true;
    return false;
}

/* The next daemon does not know a dead mount's other open files, or who has opened them. */
static bool looks_lost(const struct process_record *p, const struct open_record *file,
                       const struct lost_file *lost, struct span span)
{
    if (restarts_unmounted_between(p->node, lost->file->opened_us, span.until_us))
        return restarts_unmounted_between(p->node, file->opened_us, span.until_us);
    return calm_settled_us(p->node, file_closed_us(lost->file)) >= span.from_us &&
           (!is_traceable(p, file, span) || has_opener_closed(file, span.until_us) ||
            may_have_ended_in_crash(file, span.until_us) ||
            was_handed_over_unlocked(file, lost->lapse, span.until_us));
}

static bool has_lookalike_of(const struct process_record *p, const struct lost_file *lost,
                             struct span span)
{
    list_for_each_entry (const struct open_record, file, &history.files, link)
        if (is_alike(file, lost->file) && tree_has_file(p, file, span, POSSIBLY) &&
            looks_lost(p, file, lost, span))
            return true;
    return false;
}

bool process_has_lookalike(const struct process_record *p, struct span span)
{
    lost_files_for_each (lost)
        if (is_lost_during(lost, span, POSSIBLY) && has_lookalike_of(p, lost, span))
            return true;
    return false;
}

static bool is_open_throughout(const struct open_record *file, struct span span)
{
    list_for_each_entry (const struct descriptor_record, d, &file->descriptor_records, link)
        if (tree_has_file(d->process, file, span, CERTAINLY))
            return !restarts_unmounted_between(file->open->node, file->opened_us, span.until_us);
    return false;
}

bool process_is_beside_foreign_holder(const struct process_record *p, struct span span,
                                      enum certainty how)
{
    if (p->obstacles.visibility != TASK_FOREIGN)
        return false;
    lost_files_for_each (lost)
        if (lost->lapse->node == p->node && is_lost_during(lost, span, how) &&
            lost->file->open->process->obstacles.visibility == TASK_FOREIGN &&
            (how == CERTAINLY
                 ? is_open_throughout(lost->file, span)
                 : calm_settled_us(p->node, file_closed_us(lost->file)) >= span.from_us))
            return true;
    return false;
}

/* ---- Its ancestors ---- */

static enum certainty opposite(enum certainty how)
{
    return how == POSSIBLY ? CERTAINLY : POSSIBLY;
}

/* The daemon cannot tell to which process that thread belongs. */
static bool is_of_unlisted_thread(const struct open_record *file)
{
    const struct process_record *p = file->open->process;
    return p->obstacles.visibility == TASK_UNLISTED && strcmp(file->open->thread, p->name) != 0;
}

/* "A descendant that did not inherit the lost descriptor can write again once it has taken the lock
 * itself." */
static bool has_locked_again(const struct process_record *p, const struct open_record *lost,
                             struct span span, enum certainty how)
{
    list_for_each_entry (const struct open_record, file, &history.files, link)
        if (file != lost && file->ino == lost->ino && holds_through(file, span, how) &&
            (how == POSSIBLY ? history_has_had(p, file)
                             : file->open->process == p && !is_of_unlisted_thread(file) &&
                                   !file_is_lost(file, span, POSSIBLY)))
            return true;
    return false;
}

/* What makes one process a holder. */
struct cause {
    const struct open_record *file;
    const struct lost_file *lost; /* whose lookalikes count too; or NULL */
};

static bool is_holder(const struct process_record *p, struct cause cause, struct span span,
                      enum certainty how)
{
    return counts_as_having(p, cause.file, span, how) ||
           (cause.lost && has_lookalike_of(p, cause.lost, span));
}

static bool has_holder_as_leader(const struct process_record *p, struct cause cause,
                                 struct span span, enum certainty how)
{
    const struct process_record *leader = p->first_session;
    const struct process_record *parent = tree_parent(p, span, CERTAINLY);
    const bool shows_parent = how == CERTAINLY || p->obstacles.visibility != TASK_UNLISTED;
    if (leader == p ||
        (shows_parent && parent && tree_is_in_session(parent, leader, span, CERTAINLY)))
        return false; /* the line of parents decides */
    for (const struct process_record *q = p; how == CERTAINLY && q;
         q = tree_parent(q, span, POSSIBLY))
        if (q != leader && has_locked_again(q, cause.file, span, POSSIBLY))
            return false;
    return tree_is_in_session(p, leader, span, how) && is_holder(leader, cause, span, how);
}

static bool descends_from_holder(const struct process_record *p, struct cause cause,
                                 struct span span, enum certainty how)
{
    for (; p; p = tree_parent(p, span, how)) {
        if (how == CERTAINLY && p->obstacles.visibility >= TASK_UNLISTED)
            return false;
        if (is_holder(p, cause, span, how))
            return true;
        if (has_locked_again(p, cause.file, span, opposite(how)))
            return false;
        if (has_holder_as_leader(p, cause, span, how))
            return true;
    }
    return false;
}

bool process_is_fenced(const struct process_record *p, struct span span, enum certainty how)
{
    lost_files_for_each (lost)
        if (lost->lapse->node == p->node && is_lost_during(lost, span, how) &&
            descends_from_holder(p, (struct cause){lost->file, how == POSSIBLY ? lost : NULL}, span,
                                 how))
            return true;
    return false;
}

bool process_works_under(const struct process_record *p, const struct open_record *file,
                         struct span span, enum certainty how)
{
    return descends_from_holder(p, (struct cause){file, NULL}, span, how);
}

/* ---- Lost descriptors ---- */

/* Whether that is news. */
static bool add_lost(const struct open_record *file, const struct lapse *lapse, uint64_t certain_us)
{
    array_for_each (struct lost_file, lost, &lost_files) {
        if (lost->file != file || lost->lapse != lapse)
            continue;
        const bool is_earlier = certain_us < lost->certain_us;
        lost->certain_us = min_of(lost->certain_us, certain_us);
        return is_earlier;
    }
    *array_add(struct lost_file, &lost_files) = (struct lost_file){file, lapse, certain_us};
    return true;
}

static bool may_be_holder(const struct lapse *lapse, const struct hold *hold)
{
    const struct call *take = hold->take;
    const bool is_at_crash =
        lapse->kind == LAPSE_CRASH &&
        span_overlaps(span_of(take), (struct span){lapse->lapsed_us, lapse->returned_us});
    uint64_t until_us = hold->possible.until_us;
    if (take->node != lapse->node || take->begin.us > lapse->known_us ||
        (!hold->is_granted && !take->was_signalled && !is_at_crash))
        return false;
    list_for_each_entry (const struct call, call, &history.calls, link)
        if (call == hold->release && call->kind == CALL_LOCK && call->result == 0 &&
            call->lock->action == LOCK_RELEASES && call->begin.order > take->end.order &&
            !list_is_empty(&call->requests))
            until_us = min_of(until_us, call->end.us);
    return until_us >= lapse->may_doubt_us;
}

static bool lose_holders(const struct lapse *lapse, uint64_t ino)
{
    bool is_news = false;
    holds_for_each (hold)
        if (hold->take->file->ino == ino && may_be_holder(lapse, hold))
            is_news |= add_lost(hold->take->file, lapse, NEVER);
    return is_news;
}

static void lose_taken_files(const struct lapse *lapse)
{
    holds_for_each (hold) {
        const struct open_record *file = hold->take->file;
        if (may_be_holder(lapse, hold) && lapse_takes(lapse, file, POSSIBLY))
            add_lost(file, lapse, NEVER);
        if (lapse_finds_hold(lapse, hold) && hold->certain.until_us > lapse->must_doubt_us &&
            hold_has_one_descriptor(hold) && lapse_takes(lapse, file, CERTAINLY))
            add_lost(file, lapse,
                     lapse->kind == LAPSE_CRASH ? lapse->returned_us : lapse->lapsed_us);
    }
}

static bool has_left_to_descendant(const struct open_record *file, struct span span)
{
    const struct process_record *opener = file->open->process;
    bool has_heir = false;
    list_for_each_entry (const struct process_record, p, &history.processes, link) {
        if (p->node == opener->node && !tree_is_visible(p))
            return false;
        has_heir |=
            tree_has_file(p, file, span, CERTAINLY) && tree_descends(p, opener, span, CERTAINLY);
    }
    return has_heir && !tree_has_file(opener, file, span, POSSIBLY);
}

/* An opener counts as a holder, since it may just be closing its descriptor. */
static bool may_count_as_fenced(const struct process_record *p, const struct lapse *lapse)
{
    const struct span span = {lapse->lapsed_us, lapse->known_us};
    lost_files_for_each (lost)
        if (lost->lapse->node == p->node && p->obstacles.visibility == TASK_FOREIGN &&
            lost->file->open->process->obstacles.visibility == TASK_FOREIGN)
            return true; /* "Such processes count as one." */
    lost_files_for_each (lost)
        if (is_lost_during(lost, span, POSSIBLY) && lost->lapse->node == p->node &&
            file_closed_us(lost->file) >= lapse->silent_us &&
            !has_left_to_descendant(lost->file, span) &&
            (tree_descends(p, lost->file->open->process, span, POSSIBLY) ||
             tree_is_in_session(p, lost->file->open->process, span, POSSIBLY)))
            return true;
    return process_is_fenced(p, span, POSSIBLY);
}

static bool may_have_fenced_holder(const struct lapse *lapse, const struct hold *hold)
{
    const struct call *take = hold->take;
    list_for_each_entry (const struct descriptor_record, d, &take->file->descriptor_records, link)
        if ((d->process == take->process || take->lock->family != LOCK_OF_PROCESS) &&
            may_count_as_fenced(d->process, lapse))
            return true;
    if (take->process->obstacles.visibility != TASK_FOREIGN)
        return false;
    list_for_each_entry (const struct descriptor_record, d, &take->file->descriptor_records, link)
        if (may_count_as_fenced(d->process, lapse))
            return excused("lock-without-a-process");
    return false;
}

static bool is_held_throughout(const struct lapse *lapse, const struct hold *hold)
{
    return lapse_finds_hold(lapse, hold) && hold->certain.until_us > lapse->known_us &&
           hold->certain.from_us < lapse->returned_us && hold_has_one_descriptor(hold);
}

/* The owner of a lock of fcntl(2) is its process, and that of flock(2) all that have the file. */
static bool has_fenced_holder(const struct lapse *lapse, const struct hold *hold)
{
    const struct span span = {lapse->lapsed_us + 1, lapse->known_us};
    const struct call *take = hold->take;
    if (!is_held_throughout(lapse, hold))
        return false;
    list_for_each_entry (const struct descriptor_record, d, &take->file->descriptor_records, link) {
        if ((d->process != take->process &&
             (take->lock->family != LOCK_FLOCK || !tree_is_visible(d->process))) ||
            !tree_has_file(d->process, take->file, span, CERTAINLY))
            continue;
        lost_files_for_each (lost)
            if (lost->lapse == lapse && lost->certain_us != NEVER && lost->file != take->file &&
                process_works_under(d->process, lost->file, span, CERTAINLY))
                return true;
    }
    return false;
}

/* "A fenced process loses its other locks too, and so do the node's other holders of those files."
 */
static bool spread(const struct lapse *lapse)
{
    bool is_news = false;
    holds_for_each (hold) {
        const uint64_t ino = hold->take->file->ino;
        if (may_be_holder(lapse, hold) && may_have_fenced_holder(lapse, hold))
            is_news |= lose_holders(lapse, ino);
        if (!has_fenced_holder(lapse, hold))
            continue;
        holds_for_each (other)
            if (other->take->file->ino == ino && is_held_throughout(lapse, other))
                is_news |= add_lost(other->take->file, lapse, lapse->known_us);
    }
    return is_news;
}

void lost_locks_derive(void)
{
    lapses_for_each (lapse)
        lose_taken_files(lapse);
    for (bool is_news = true; is_news;) {
        is_news = false;
        lapses_for_each (lapse)
            is_news |= lapse->kind == LAPSE_BY_FILE && lapse_takes_any(lapse) && spread(lapse);
    }
    lost_files_for_each (lost) {
        const struct lapse *lapse = lost->lapse;
        tally("lost lock", lost->certain_us == NEVER             ? "possibly"
                           : lost->certain_us == lapse->known_us ? "with another"
                                                                 : "taken");
    }
}
