/* SPDX-License-Identifier: MIT */
/* model.c - the effect of each action on a file. model_names.c has those on names. */
#include "oracle/model.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/number.h"
#include "oracle/delays.h"
#include "oracle/excuses.h"
#include "schedule/schedule.h"

enum { FILE_MODE = S_IFREG | 0644, DIRECTORY_MODE = S_IFDIR | 0755 };

static int most_created(const struct call *call)
{
    if (call->transaction)
        return call->transaction->line_count;
    return call->kind == CALL_MKDIR || (call->kind == CALL_OPEN && (call->flags & O_CREAT));
}

bool model_init(struct model *model, struct model_state *first, const struct name_group *group,
                unsigned rules)
{
    static_assert((int)GROUP_NAMES < (int)MODEL_FILES, "all initial files fit");
    *model = (struct model){.group = group, .rules = rules, .file_count = 1};
    memset(first, 0, sizeof(*first));
    for (int i = 0; i < group->name_count; i++) {
        const struct initial_name *name = schedule_name(history.schedule, group->paths[i]);
        if (!name)
            continue;
        first->names[i] = (uint8_t)model->file_count++;
        first->files[first->names[i]] =
            (struct model_file){.value = value_of(name->content.text, name->content.bytes),
                                .mode = name->kind == INITIAL_FILE ? FILE_MODE : DIRECTORY_MODE,
                                .links = 1,
                                .is_roots = true};
    }
    for (int i = 0; i < group->use_count && model->file_count <= MODEL_FILES; i++) {
        model->created[i] = (uint8_t)model->file_count;
        model->file_count += most_created(group->uses[i].call);
    }
    return model->file_count <= MODEL_FILES;
}

static uint8_t number_of(const struct model *model, const struct use *use)
{
    return (uint8_t)(1 + model_use(model, use));
}

/* ---- Changes ---- */

void model_empty(const struct model *model, struct model_file *file, const struct use *use)
{
    /* A deferred truncation of an empty file is dropped if others write, and then marks nothing. */
    const bool may_be_dropped = value_bytes(file->value) == 0 && use->is_shared &&
                                use->truncation && use->truncation->is_deferred;
    file->value = 0;
    file->is_doomed = false;
    file->part_order = file->value_order = file->write_order = 0;
    file->emptier = number_of(model, use);
    file->rewriter =
        (model->rules & RULE_WHOLE) && use->is_prompt && !may_be_dropped ? file->emptier : 0;
    file->is_bare = (model->rules & RULE_NOT_EMPTY) && use->is_inseparable;
}

/* A first write may also replace what its own earlier attempt has left. */
static bool finds_own_attempt(const struct model_file *file, const struct action *write)
{
    const struct use *use = write->use;
    if (!use->is_rewrite || write->offset != 0)
        return false;
    bool is_found = false;
    for (const struct action *a = use->first_write; a < write; a++) {
        if (a->use != use || a->does != DOES_WRITE)
            continue;
        if (!a->is_in_doubt)
            return false;
        is_found |= a->written == file->value;
    }
    return is_found;
}

static void note_part(struct model_file *file, const struct action *action)
{
    file->part_order = max_of(file->part_order, (uint32_t)action->call->begin.order);
}

static bool write_to(const struct model *model, struct model_file *file,
                     const struct action *action, bool restores)
{
    const struct use *use = action->use;
    const uint8_t number = number_of(model, use);
    const bool is_whole = (model->rules & RULE_WHOLE) && use->is_whole;
    const bool is_displaced = use->is_rewrite && file->emptier != number;
    const bool is_range = action == use->first_write && action->offset > 0;
    const bool is_part = !use->is_rewrite || action->is_streamed || action->offset < 0 || is_range;
    const bool may_restore = ((!file->part_order && !is_part) || use->has_old_rules) &&
                             (finds_own_attempt(file, action) || (is_displaced && !is_range) ||
                              (use->is_rewrite && action->offset == 0 && action->is_first));
    if (restores ? !may_restore : is_displaced && is_whole && !use->is_shared)
        return false;
    if (restores) {
        model_empty(model, file, use);
        file->value = action->written;
    }
    const size_t offset = action->offset < 0 ? value_bytes(file->value) : (size_t)action->offset;
    file->value = value_written(file->value, offset, action->data);
    file->is_bare = false;
    file->write_order = (uint32_t)action->call->begin.order;
    if (is_part || file->part_order)
        note_part(file, action);
    else if (action->is_first && !use->has_old_rules)
        file->value_order = (uint32_t)action->call->begin.order;
    if (is_whole && action != use->last_write)
        file->rewriter = number;
    else if (file->rewriter == number)
        file->rewriter = 0;
    return true;
}

/*
 * What was written after its open had returned. A value may replace a value. One that is committed
 * alone may replace the rest of an earlier rewrite, or a swap's value: it could not come first.
 */
static bool would_erase(const struct model_file *file, const struct use *use)
{
    const uint64_t opened = use->call->end.order;
    bool brings_value = false;
    for (const struct action *a = use->first_write; a && a <= use->last_write; a++)
        brings_value |= a->use == use && a->does == DOES_WRITE && a->is_first && a->offset == 0;
    if (file->part_order > opened)
        return true;
    return !brings_value && (use->is_inseparable ? file->write_order : file->value_order) > opened;
}

static bool change(const struct model *model, struct model_file *file, const struct action *action,
                   unsigned does, bool restores)
{
    const uint8_t node = (uint8_t)(1 + action->call->node);
    if (file->links == 0)
        file->changer = file->changer && file->changer != node ? MODEL_SEVERAL_NODES : node;
    /* A truncation that its write carries is dropped if another has overtaken it. */
    const bool carries = (does & DOES_EMPTY) && (does & DOES_WRITE);
    const bool is_late = (carries || action->is_deferred) && !action->use->has_old_rules &&
                         (file->links > 0 || file->changer == node);
    const bool empties = (does & DOES_EMPTY) && !(carries && restores);
    if (empties && is_late && would_erase(file, action->use)) {
        file->is_doomed = true; /* it counts as having come just before that one */
        return !carries;
    }
    if (empties)
        model_empty(model, file, action->use);
    if (file->is_doomed && (carries || !restores))
        return false;
    if (does & DOES_WRITE)
        return write_to(model, file, action, restores && !carries);
    if (does & (DOES_RESIZE | DOES_ALLOCATE))
        note_part(file, action);
    if ((does & DOES_RESIZE) ||
        ((does & DOES_ALLOCATE) && (size_t)action->offset > value_bytes(file->value)))
        file->value = value_resized(file->value, (size_t)action->offset);
    if ((does & DOES_SET) && action->call->attribute)
        file->xattr = action->data;
    else if (does & DOES_SET)
        file->mode = (uint16_t)((file->mode & S_IFMT) | action->call->mode);
    return true;
}

/* ---- Examining ---- */

/* A node that skips a removal by a snapshot keeps the file as it had it before. */
static bool is_private(const struct model_file *file, const struct action *action)
{
    const struct call *call = action->call;
    return file->links == 0 &&
           ((file->changer && file->changer != 1 + call->node) ||
            delays_include_snapshot(call->node, action->use->call->begin.us, call->end.us));
}

static bool is_read_from(const struct model_file *file, const struct action *read)
{
    const size_t offset = (size_t)read->offset, bytes = value_bytes(read->data);
    const size_t left = excess_of(value_bytes(file->value), offset);
    if ((file->rewriter || file->is_bare) && !read->sees_parts)
        return false;
    return (read->reaches_end ? left == bytes : left >= bytes) &&
           (!bytes || memcmp(value_data(file->value) + offset, value_data(read->data), bytes) == 0);
}

static bool is_stat_of(const struct model_file *file, const struct action *stat)
{
    const struct call *call = stat->call;
    if (S_ISDIR(file->mode))
        return S_ISDIR(call->mode);
    return (!file->is_bare || stat->sees_parts) &&
           (int64_t)value_bytes(file->value) == stat->offset && file->mode == call->mode &&
           file->links == call->links;
}

static bool examine(const struct model_file *file, const struct action *action)
{
    if (is_private(file, action))
        return true;
    if (file->is_doomed)
        return false;
    if (action->does == DOES_GET)
        return file->xattr == action->data;
    return action->does == DOES_READ ? is_read_from(file, action) : is_stat_of(file, action);
}

/* ---- Any action ---- */

bool model_apply(const struct model *model, struct model_state *state, const struct action *action,
                 unsigned does, bool restores)
{
    const unsigned on_names = does & (DOES_BIND | DOES_LINK | USES_NAMES);
    if (on_names && !model_apply_to_names(model, state, action, on_names))
        return false;
    if (does == on_names)
        return true;
    const uint8_t bound = state->bound[model_use(model, action->use)];
    if (!bound)
        return false;
    return does & EXAMINES_FILE ? examine(&state->files[bound], action)
                                : change(model, &state->files[bound], action, does, restores);
}

void model_count_excuses(const struct model *model, const struct model_state *state,
                         const struct action *action, bool restores)
{
    const uint8_t bound = state->bound[model_use(model, action->use)];
    if (action->is_in_doubt)
        excused("change-in-doubt");
    if (action->excuse)
        excused(action->excuse);
    if (restores)
        excused("rewrite-restores");
    if (bound && (action->does & EXAMINES_FILE) && is_private(&state->files[bound], action))
        excused("private-copy");
}
