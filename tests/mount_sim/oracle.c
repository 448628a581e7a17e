/* SPDX-License-Identifier: MIT */
/*
 * oracle.c - searches for an order of the recorded calls that explains all their results.
 *
 * The model is a local file system, with the freedoms that docs/reference gives: a deferred change
 * takes effect at any moment until the call that commits it, a change in doubt may never do so, and
 * a rewrite whose value was replaced may restore it. Four more rules each give a fault its name.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "explore.h"

enum { SEEN = 1 << 17, MOST_STEPS = SEEN / 2, FEW_STEPS = 512, INODES = 24 };
enum {
    WHOLE = 1,     /* no read sees a part of a prompt rewrite, and two of them do not mix */
    NOT_EMPTY = 2, /* a truncation or creation fails together with its quick first write */
    OVERTAKEN = 4, /* a range does not empty a value that was finished before it (deferred.c) */
    LOCKED = 8,    /* changes take effect before their lock passes on, or never */
};

typedef unsigned __int128 set;

struct state {
    set done;
    uint8_t names[NAMES], bound[MOST_USES];
    struct inode {
        struct value value;
        uint8_t emptier; /* 1 + the use that has emptied it last */
        bool is_partial, is_removed;
        bool is_unknown; /* nodes have copies of their own, or it is too long */
    } inodes[INODES];
};

static struct op ops[MOST_OPS];
static set needs[MOST_OPS], ends_with[MOST_OPS], required, deepest;
static uint8_t slots[MOST_USES];
static uint64_t seen[SEEN + MOST_STEPS];
static unsigned rules, steps;
static int count, slot_count;
static bool has_plain_writes;

static set bit(const struct op *op)
{
    return op ? (set)1 << (op - record.ops) : 0;
}

static int size_of(set s)
{
    return __builtin_popcountll((uint64_t)s) + __builtin_popcountll((uint64_t)(s >> 64));
}

/* ---- The model ---- */

static bool is_whole(const struct use *use)
{
    return (rules & WHOLE) && use->is_prompt;
}

static void empty(struct inode *inode, const struct use *use)
{
    inode->value = (struct value){0};
    inode->emptier = (uint8_t)(1 + use - record.uses);
    inode->is_partial = is_whole(use);
    inode->is_unknown = inode->is_removed;
}

static bool bind_name(struct state *s, const struct op *op)
{
    const struct use *use = op->use;
    uint8_t *name = &s->names[use->name];
    if (op->status == -ENOENT || op->status == -EEXIST)
        return !*name == (op->status == -ENOENT);
    if (*name ? use->flags & O_EXCL : !(use->flags & O_CREAT))
        return false;
    if (!*name) {
        empty(&s->inodes[ *name = slots[use - record.uses]], use);
        s->inodes[*name].is_partial &= (use->flags & (O_TRUNC | O_EXCL)) != 0;
    }
    s->bound[use - record.uses] = *name;
    return true;
}

static bool write_value(struct inode *inode, const struct op *op, bool restores, bool is_last)
{
    const struct use *use = op->use;
    const bool is_displaced = use->is_rewrite && inode->emptier != 1 + use - record.uses;
    const bool is_first_range = op->offset > 0 && op->begin == use->first_write;
    if (restores ? !is_displaced || is_first_range
                 : is_displaced && is_whole(use) && !has_plain_writes)
        return false;
    if (restores) {
        empty(inode, use);
        inode->value = op->so_far;
    }
    const int offset = op->offset < 0 ? inode->value.count : op->offset;
    inode->is_unknown |= inode->is_removed || offset + op->value.count >= CELLS;
    if (!inode->is_unknown) {
        memcpy(inode->value.cells + offset, op->value.cells, op->value.count);
        if (offset + op->value.count > inode->value.count)
            inode->value.count = (uint8_t)(offset + op->value.count);
    }
    if (is_last && inode->emptier == 1 + use - record.uses)
        inode->is_partial = false;
    return true;
}

static bool move_name(struct state *s, const struct op *op)
{
    uint8_t *from = &s->names[op->use->name],
            *to = op->does & RENAME ? &s->names[op->offset] : from;
    if (!*from || op->status == -ENOENT)
        return !*from && op->status == -ENOENT;
    s->inodes[*to].is_removed = *to != 0;
    *to = *from;
    *from = 0;
    return true;
}

static bool step(struct state *s, int i, bool restores)
{
    const struct op *op = &ops[i];
    if (op->does & (RENAME | UNLINK))
        return move_name(s, op);
    if ((op->does & BIND) && !bind_name(s, op))
        return false;
    struct inode *inode = &s->inodes[s->bound[op->use - record.uses]];
    const bool is_fused = (op->does & TRUNCATE) && (op->does & WRITE);
    if ((op->does & TRUNCATE) && !(is_fused && restores)) /* or another has overtaken it */
        empty(inode, op->use);
    if (op->does & WRITE)
        return write_value(inode, op, restores && !is_fused, op->use->last_write == &record.ops[i]);
    if (inode->is_unknown || !(op->does & (READ | SIZE)))
        return true;
    if (op->does & SIZE)
        return inode->value.count == op->offset;
    return !inode->is_partial && memcmp(&inode->value, &op->value, sizeof(op->value)) == 0;
}

/* ---- The search ---- */

static bool is_new(const struct state *s)
{
    const uint64_t hash =
        XXH3_64bits_withSeed(s, offsetof(struct state, inodes[slot_count]), rules);
    uint64_t *at = &seen[hash % (steps < FEW_STEPS ? 2 * FEW_STEPS : SEEN)];
    for (; *at && *at != hash; at++)
        continue;
    return *at != hash && (*at = hash, true);
}

static bool explains(const struct state *s)
{
    if ((s->done & required) == required || ++steps > MOST_STEPS)
        return true;
    if (size_of(s->done & required) > size_of(deepest & required))
        deepest = s->done;
    for (int pass = 0; pass < 2; pass++) { /* what is optional comes last */
        for (int i = 0; i < count; i++) {
            if (!ops[i].does || ops[i].is_optional != pass || (s->done >> i & 1) ||
                (needs[i] & ~s->done) || (ends_with[i] & s->done))
                continue;
            for (int restores = 0; restores <= !!(ops[i].does & WRITE); restores++) {
                struct state next = *s;
                next.done |= (set)1 << i;
                if (step(&next, i, restores) && is_new(&next) && explains(&next))
                    return true;
            }
        }
    }
    return false;
}

/* ---- The order that the contract demands ---- */

/* Another program's change on its node commits a deferred one alone. */
static bool is_undisturbed(const struct use *use)
{
    for (const struct use *u = record.uses; u < record.uses + record.use_count; u++)
        if (u != use && u->node == use->node && u->changes &&
            (u->name == use->name || record.moves_names || use->bind->is_deferred) &&
            u->began < use->closed && u->closed > use->began)
            return false;
    return true;
}

static bool is_same_file(const struct op *a, const struct op *b)
{
    return !record.moves_names && a->use->name == b->use->name && a->use != b->use;
}

/* A lock may have been taken from its holder before flock(2) has returned. */
static bool has_kept_lock(unsigned grant)
{
    bool has = !had_lapse;
    for (int i = 0; i < count && !has; i++)
        has = ops[i].use->grant == grant && (ops[i].does & WRITE) && !ops[i].is_optional;
    return has;
}

/* A holder sees all that was written under the lock before, and nothing of that lands later. */
static bool is_under_earlier_lock(const struct op *a, const struct op *b)
{
    return (rules & LOCKED) && a->use->grant && a->use->grant < b->use->grant &&
           has_kept_lock(b->use->grant) && (a->does & (TRUNCATE | WRITE)) && (b->does & READ);
}

static bool precedes(const struct op *a, const struct op *b)
{
    const struct use *use = a->use;
    const bool is_local = use->node == b->use->node && use->opened < b->begin;
    if (a->is_optional)
        return false;
    if (is_under_earlier_lock(a, b) ||
        a->end < (use->node == b->use->node && (a->does & WRITE) ? b->called : b->begin))
        return true;
    if (!a->is_deferred || !is_same_file(a, b) || b->is_optional)
        return false;
    if (is_local && (a->does & BIND ? !had_faults : b->does & WRITE))
        return true;
    return (rules & OVERTAKEN) && (a->does & TRUNCATE) && (b->does & TRUNCATE) && use->last_write &&
           use->last_write->offset > 0 && use->last_write->so_far.cells[0] == 0 &&
           b->begin > use->opened && b->end < use->first_write && use->is_quick &&
           is_undisturbed(use);
}

/* What has timed out never lands after a later change of its node. */
static bool ends_doubt(const struct op *doubt, const struct op *later)
{
    if (doubt->is_optional && is_under_earlier_lock(doubt, later))
        return true;
    return is_same_file(doubt, later) && !doubt->is_deferred && doubt->status < 0 &&
           (later->does & WRITE) && !later->is_optional && later->use->node == doubt->use->node &&
           later->begin > doubt->returned;
}

/* Its deferred changes happen together with one of its writes, or not at all. */
static void fuse_with_writes(const struct use *use)
{
    const struct op *deferred[] = {use->bind, use->truncation};
    for (int k = 0; k < 2; k++) {
        if (!deferred[k] || !deferred[k]->is_deferred || !deferred[k]->is_optional)
            continue;
        for (int i = 0; i < count; i++)
            if (ops[i].use == use && (ops[i].does & WRITE))
                ops[i].does |= deferred[k]->does;
        ops[deferred[k] - record.ops].does = 0;
    }
}

static void prepare(void)
{
    count = record.op_count;
    has_plain_writes = false;
    memcpy(ops, record.ops, (size_t)count * sizeof(*ops));
    for (struct use *use = record.uses; use < record.uses + record.use_count; use++) {
        use->is_prompt &= !cluster_has_lost(use->node);
        has_plain_writes |=
            use->last_write && (!use->is_prompt || use->last_write->so_far.cells[0] == 0);
        if ((rules & NOT_EMPTY) && use->is_quick && is_undisturbed(use) &&
            !cluster_has_lost(use->node))
            fuse_with_writes(use);
    }
    for (struct op *op = ops; op < ops + count; op++) {
        if (!cluster_has_lost(op->use->node) || op->use->synced > op->begin)
            continue;
        op->is_optional = true;
        if ((op->does & (READ | SIZE)) || op->status == -ENOENT || op->status == -EEXIST)
            op->does = 0;
    }
    required = deepest = 0;
    for (int i = 0; i < count; i++) {
        const struct use *use = ops[i].use;
        set own = ops[i].does & BIND ? 0 : bit(use->bind), present = 0;
        own |= ops[i].does & WRITE ? bit(use->truncation) : 0;
        needs[i] = ends_with[i] = 0;
        for (int k = 0; k < count; k++) {
            const bool counts = ops[k].does && k != i;
            present |= (set)counts << k;
            needs[i] |= (set)(counts && precedes(&ops[k], &ops[i])) << k;
            ends_with[i] |= (set)(counts && ends_doubt(&ops[i], &ops[k])) << k;
        }
        needs[i] |= own & present;
        required |= (set)(ops[i].does && !ops[i].is_optional) << i;
    }
}

static bool is_explained(unsigned by_rules)
{
    struct state first;
    memset(&first, 0, sizeof(first));
    rules = by_rules;
    steps = 0;
    slot_count = 1;
    for (int name = 0; name < NAMES; name++)
        if (record.initial[name].count)
            first.inodes[first.names[name] = (uint8_t)slot_count++].value = record.initial[name];
    for (int i = 0; i < record.use_count; i++)
        if (record.uses[i].flags & O_CREAT)
            slots[i] = (uint8_t)slot_count++;
    prepare();
    const bool is_so = explains(&first);
    memset(seen, 0, (steps < FEW_STEPS ? 4 * FEW_STEPS : COUNT(seen)) * sizeof(*seen));
    outcome->counts[UNDECIDED] += steps > MOST_STEPS;
    return is_so;
}

static void trace_record(void)
{
    static const char *const kinds[] = {"bind", "truncate", "write", "read",
                                        "size", "rename",   "unlink"};
    for (int i = 0; i < count; i++) {
        const struct op *op = &ops[i];
        if (op->does)
            trace("%c %3ju..%-3ju p%d n%d %s %s%s at=%d '%s' %s%s%s%s",
                  deepest >> i & 1 ? ' ' : '?', op->begin, op->end, op->use->pid - FIRST_PID,
                  op->use->node + 1, name_text(op->use->name), kinds[31 - __builtin_clz(op->does)],
                  op->does & (op->does - 1) ? "+" : "", op->offset, value_text(&op->value),
                  op->status ? strerrorname_np(-op->status) : "",
                  op->is_optional ? " optional" : "", op->is_deferred ? " deferred" : "",
                  op->use->is_prompt ? " prompt" : "");
    }
}

void oracle_judge(void)
{
    const unsigned all = WHOLE | NOT_EMPTY | OVERTAKEN | LOCKED;
    for (int node = 0; node < NODES; node++)
        outcome->counts[LOSSES] += cluster_has_lost(node);
    for (const struct use *use = record.uses; use < record.uses + record.use_count; use++)
        if (use->was_committed_late && is_undisturbed(use))
            fail("close commits an open whose first write has failed");
    if (is_explained(all))
        return;
    trace("no order explains the calls; the longest leaves out those with '?'");
    trace_record();
    if (is_explained(all & ~OVERTAKEN))
        fail("a range has emptied a finished value");
    if (is_explained(WHOLE | NOT_EMPTY))
        fail("a change has outlived its lock");
    if (is_explained(WHOLE))
        fail("a failed write has left an empty value");
    fail(is_explained(0) ? "a value is not whole" : "no order explains the results");
}
