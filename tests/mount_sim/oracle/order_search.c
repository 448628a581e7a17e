/* SPDX-License-Identifier: MIT */
/* order_search.c - the search over sets of actions. */
#include "oracle/order_search.h"

#include <xxhash.h>

#include "base/memory.h"
#include "oracle/precedence.h"
#include "schedule/outcome.h"
#include "schedule/words.h"

enum { MOST_STATES = 1 << 19, FIRST_CAPACITY = 256 };

/* A bit for each action. */
typedef unsigned __int128 action_set;

struct search {
    struct model model;
    const struct action *actions;
    int count;
    unsigned does[GROUP_ACTIONS];            /* under the rules; 0: it is left out */
    action_set needs[GROUP_ACTIONS];         /* must have happened before it */
    action_set needs_in_file[GROUP_ACTIONS]; /* likewise, if they concern the same file */
    action_set ended_by[GROUP_ACTIONS];      /* it cannot happen after one of these */
    action_set of_use[GROUP_USES];           /* those that are not left out */
    action_set required, deepest;
    action_set looks; /* change nothing and end nothing, so the first chance is as good as any */
    uint64_t *seen;   /* a hash table of hashes */
    size_t seen_count, capacity;
};

static action_set bit(int i)
{
    return (action_set)1 << i;
}

static int size_of(action_set set)
{
    return __builtin_popcountll((uint64_t)set) + __builtin_popcountll((uint64_t)(set >> 64));
}

/* ---- Preparing ---- */

/* Unconfirmed, an inseparable change happens together with one of its writes, or not at all. */
static void join_with_writes(struct search *s, int deferred)
{
    const struct action *change = &s->actions[deferred];
    if (!change->is_deferred || !change->is_optional || !change->use->is_inseparable)
        return;
    for (int i = 0; i < s->count; i++)
        if (s->actions[i].use == change->use && (s->does[i] & DOES_WRITE))
            s->does[i] |= change->does;
    s->does[deferred] = 0;
}

static void apply_rules(struct search *s)
{
    const unsigned rules = s->model.rules;
    for (int i = 0; i < s->count; i++) {
        const bool is_absent = s->actions[i].is_forbidden && (rules & RULE_TOPIC_ABSENT);
        s->does[i] = is_absent ? 0 : s->actions[i].does;
    }
    for (int i = 0; i < s->count && (rules & RULE_NOT_EMPTY); i++)
        join_with_writes(s, i);
}

/* Nothing happens through a descriptor before its open has. */
static bool depends_on(const struct action *action, const struct action *other)
{
    return (other == action->use->bind && !action->foreseen) ||
           (other == action->use->truncation && (action->does & DOES_WRITE));
}

static bool only_looks(const struct search *s, const struct action *action)
{
    const bool binds_for_good =
        action->does == DOES_BIND && !s->model.group->moves_names && !call_may_change(action->call);
    const bool only_reads = action->does == DOES_TRANSACT && !call_may_change(action->call);
    return !action->is_optional &&
           (action->error || (action->does & EXAMINES_FILE) || only_reads || binds_for_good);
}

static void relate(struct search *s)
{
    action_set enders = 0;
    for (int i = 0; i < s->count; i++) {
        const struct action *first = &s->actions[i];
        if (!s->does[i])
            continue;
        for (int k = 0; k < s->count; k++) {
            const struct action *second = &s->actions[k];
            if (k == i || !s->does[k])
                continue;
            const bool is_before = precedes(&s->model, first, second);
            if (depends_on(second, first) || (is_before && !first->is_optional))
                s->needs[k] |= bit(i);
            else if (is_before)
                s->ended_by[i] |= bit(k);
            else if (!first->is_optional && precedes_in_one_file(&s->model, first, second))
                s->needs_in_file[k] |= bit(i);
        }
        enders |= s->ended_by[i];
        s->of_use[model_use(&s->model, first->use)] |= bit(i);
        s->required |= first->is_optional ? 0 : bit(i);
        s->looks |= only_looks(s, first) ? bit(i) : 0;
    }
    s->looks &= ~enders;
}

/* ---- Searching ---- */

static bool insert(uint64_t *table, size_t capacity, uint64_t hash)
{
    size_t at = hash % capacity;
    while (table[at] && table[at] != hash)
        at = (at + 1) % capacity;
    const bool is_new = !table[at];
    table[at] = hash;
    return is_new;
}

static void grow(struct search *s)
{
    const size_t capacity = s->capacity ? 4 * s->capacity : FIRST_CAPACITY;
    uint64_t *table = memory_zalloc(capacity * sizeof(*table));
    for (size_t i = 0; i < s->capacity; i++)
        if (s->seen[i])
            insert(table, capacity, s->seen[i]);
    memory_free(s->seen);
    s->seen = table;
    s->capacity = capacity;
}

/* Clears what no remaining action can depend on, so that more states count as the same. */
static void forget_past(const struct search *s, struct model_state *state, action_set done)
{
    const struct name_group *group = s->model.group;
    bool is_reachable[MODEL_FILES] = {}, may_truncate_late = false;
    for (int i = 0; i < group->use_count; i++) {
        const struct action *truncation = group->uses[i].truncation;
        if (!(s->of_use[i] & ~done))
            state->bound[i] = 0;
        else if (truncation && truncation->is_deferred)
            may_truncate_late = true;
        is_reachable[state->bound[i]] = true;
    }
    for (int i = 0; i < group->name_count; i++)
        is_reachable[state->names[i]] = true;
    for (int i = 1; i < s->model.file_count; i++) {
        struct model_file *file = &state->files[i];
        if (!is_reachable[i])
            *file = (struct model_file){};
        if (file->emptier && !file->is_bare && !(s->of_use[file->emptier - 1] & ~done))
            file->emptier = 0;
        if (!may_truncate_late) {
            file->part_order = file->part_order > 0;
            file->value_order = file->write_order = 0;
        }
    }
}

static bool is_new(struct search *s, struct model_state state, action_set done)
{
    forget_past(s, &state, done);
    const size_t bytes =
        offsetof(struct model_state, files) + (size_t)s->model.file_count * sizeof(state.files[0]);
    if (2 * s->seen_count >= s->capacity)
        grow(s);
    const uint64_t hash = XXH3_64bits_withSeed(&state, bytes, XXH3_64bits(&done, sizeof(done)));
    const bool was_new = insert(s->seen, s->capacity, hash | 1);
    s->seen_count += was_new;
    return was_new;
}

static uint8_t file_of(const struct search *s, const struct model_state *state, int i)
{
    return state->bound[model_use(&s->model, s->actions[i].use)];
}

static bool may_be_next(const struct search *s, const struct model_state *state, int i,
                        action_set done)
{
    if (!s->does[i] || (done & bit(i)) || (s->needs[i] & ~done) || (s->ended_by[i] & done))
        return false;
    const action_set pending = s->needs_in_file[i] & ~done;
    for (int k = 0; pending && k < s->count; k++)
        if ((pending & bit(k)) && file_of(s, state, k) == file_of(s, state, i))
            return false;
    return true;
}

static bool apply(const struct search *s, struct model_state *state, action_set done, int i,
                  bool restores)
{
    const struct action *action = &s->actions[i];
    if (action->foreseen && !(done & bit((int)(action->foreseen - s->actions))))
        return true;
    return model_apply(&s->model, state, action, s->does[i], restores);
}

static bool completes(struct search *s, const struct model_state *state, action_set done);

/* The state has that action applied. */
static bool completes_after(struct search *s, const struct model_state *state, action_set done,
                            int i, bool restores)
{
    if (!is_new(s, *state, done | bit(i)) || !completes(s, state, done | bit(i)))
        return false;
    model_count_excuses(&s->model, state, &s->actions[i], restores);
    return true;
}

static bool completes_by_one_of(struct search *s, const struct model_state *state, action_set done,
                                action_set choices)
{
    for (int i = 0; i < s->count; i++) {
        if (!(choices & bit(i)) || !may_be_next(s, state, i, done))
            continue;
        const bool has_choice = s->does[i] & DOES_WRITE;
        for (int restores = 0; restores <= has_choice; restores++) {
            struct model_state next = *state;
            if (apply(s, &next, done, i, restores) && completes_after(s, &next, done, i, restores))
                return true;
        }
    }
    return false;
}

static bool completes(struct search *s, const struct model_state *state, action_set done)
{
    if ((done & s->required) == s->required)
        return true;
    if (s->seen_count >= MOST_STATES)
        return false;
    if (size_of(done & s->required) > size_of(s->deepest & s->required))
        s->deepest = done;
    for (int i = 0; i < s->count; i++) {
        if (!(s->looks & bit(i)) || !may_be_next(s, state, i, done))
            continue;
        struct model_state next = *state;
        if (apply(s, &next, done, i, false))
            return completes_after(s, &next, done, i, false);
    }
    return completes_by_one_of(s, state, done, s->required & ~s->looks) ||
           completes_by_one_of(s, state, done, ~s->required);
}

static const char *detail_of(const struct search *s, const struct action *a)
{
    if (a->does == DOES_LOOK)
        return s->model.group->paths[a->name];
    return a->does & (DOES_READ | DOES_WRITE)
               ? words_quote(value_data(a->data), value_bytes(a->data))
               : result_text(a->call->result);
}

static void trace_actions(const struct search *s)
{
    static const char *const names[] = {"bind",   "empty",  "resize", "write", "extend",
                                        "set",    "read",   "size",   "get",   "link",
                                        "rename", "unlink", "mkdir",  "look",  "txn"};
    trace(TRACE_CALLS, "no order has all of these; the longest lacks those with a question mark:");
    for (int i = 0; i < s->count; i++) {
        const struct action *a = &s->actions[i];
        if (!s->does[i])
            continue;
        trace(TRACE_CALLS, "  %c %-6s %s %s%s%s%s%s", s->deepest & bit(i) ? ' ' : '?',
              names[__builtin_ctz(a->does)], call_text(a->call), detail_of(s, a),
              a->is_optional ? ", optional" : "", a->is_deferred ? ", deferred" : "",
              s->does[i] != a->does ? ", with its deferred change" : "",
              a->use->is_whole ? ", whole" : "");
    }
}

enum order_result order_search(const struct name_group *group, unsigned rules)
{
    struct search s = {.actions = group->actions, .count = group->action_count};
    struct model_state first;
    if (group->is_too_large || !model_init(&s.model, &first, group, rules))
        return ORDER_UNDECIDED;
    apply_rules(&s);
    relate(&s);
    const bool is_found = completes(&s, &first, 0);
    memory_free(s.seen);
    if (is_found)
        return ORDER_FOUND;
    if (s.seen_count >= MOST_STATES)
        return ORDER_UNDECIDED;
    if (rules == RULES_ALL)
        trace_actions(&s);
    return ORDER_IMPOSSIBLE;
}
