/* SPDX-License-Identifier: MIT */
/* model.c - the effect of each action. */
#include "oracle/model.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/number.h"
#include "oracle/excuses.h"
#include "schedule/schedule.h"

static int index_of(const struct model *model, const struct use *use)
{
    return (int)(use - model->group->uses);
}

static bool is_plain_change(const struct action *action)
{
    const struct use *use = action->use;
    if (action->does & DOES_WRITE)
        return !use->is_whole || value_data(use->written)[0] == '\0';
    return (action->does & DOES_RESIZE) || ((action->does & DOES_EMPTY) && !use->is_rewrite);
}

bool model_init(struct model *model, struct model_state *first, const struct name_group *group,
                unsigned rules)
{
    _Static_assert((int)GROUP_NAMES < (int)MODEL_FILES, "all initial files fit");
    *model = (struct model){.group = group, .rules = rules, .file_count = 1};
    memset(first, 0, sizeof(*first));
    for (int i = 0; i < group->name_count; i++) {
        const struct initial_name *name = schedule_name(history.schedule, group->paths[i]);
        if (!name)
            continue;
        first->names[i] = (uint8_t)model->file_count++;
        first->files[first->names[i]].value = value_of(name->content.text, name->content.bytes);
    }
    for (int i = 0; i < group->use_count; i++)
        if (group->uses[i].call->flags & O_CREAT)
            model->created[i] = (uint8_t)model->file_count++;
    for (int i = 0; i < group->action_count; i++)
        model->has_plain_changes |= is_plain_change(&group->actions[i]);
    return model->file_count <= MODEL_FILES;
}

static bool is_whole(const struct model *model, const struct use *use)
{
    return (model->rules & RULE_WHOLE) && use->is_whole;
}

static void empty(const struct model *model, struct model_file *file, const struct use *use)
{
    file->value = 0;
    file->emptier = (uint8_t)(1 + index_of(model, use));
    file->is_partial = is_whole(model, use);
    file->is_unknown = file->is_removed;
}

static bool bind_name(const struct model *model, struct model_state *state,
                      const struct action *action)
{
    const struct use *use = action->use;
    const int flags = use->call->flags;
    const bool creates = flags & O_CREAT, is_exclusive = creates && (flags & O_EXCL);
    uint8_t *name = &state->names[use->name];
    const int error = *name ? (is_exclusive ? EEXIST : 0) : (creates ? 0 : ENOENT);
    if (error || action->error)
        return error == action->error;
    if (!*name) {
        *name = model->created[index_of(model, use)];
        empty(model, &state->files[*name], use);
        state->files[*name].is_partial &= (flags & (O_TRUNC | O_EXCL)) != 0;
    }
    state->bound[index_of(model, use)] = *name;
    return true;
}

static bool move_name(struct model_state *state, const struct action *action)
{
    uint8_t *from = &state->names[action->use->name];
    uint8_t *to = action->does & DOES_RENAME ? &state->names[action->new_name] : from;
    if (!*from || action->error)
        return !*from && action->error;
    if (to == from && (action->does & DOES_RENAME))
        return true;
    state->files[*to].is_removed = *to != 0;
    *to = *from;
    *from = 0;
    return true;
}

static bool write_to(const struct model *model, struct model_file *file,
                     const struct action *action, bool restores)
{
    const struct use *use = action->use;
    const int emptier = 1 + index_of(model, use);
    const bool is_displaced = use->is_rewrite && file->emptier != emptier;
    const bool may_restore = is_displaced && !(action == use->first_write && action->offset > 0);
    const bool must_restore = is_displaced && is_whole(model, use) && !model->has_plain_changes;
    if (restores ? !may_restore : must_restore)
        return false;
    if (restores) {
        empty(model, file, use);
        file->value = action->written;
    }
    const size_t offset = action->offset < 0 ? value_bytes(file->value) : (size_t)action->offset;
    file->is_unknown |= file->is_removed;
    file->value = file->is_unknown ? 0 : value_written(file->value, offset, action->data);
    if (action == use->last_write && file->emptier == emptier)
        file->is_partial = false;
    return true;
}

static bool is_read_from(const struct model_file *file, const struct action *read)
{
    const size_t offset = (size_t)read->offset, bytes = value_bytes(read->data);
    const size_t left = excess_of(value_bytes(file->value), offset);
    if (file->is_partial && !read->sees_parts)
        return false;
    return (read->reaches_end ? left == bytes : left >= bytes) &&
           (!bytes || memcmp(value_data(file->value) + offset, value_data(read->data), bytes) == 0);
}

bool model_apply(const struct model *model, struct model_state *state, const struct action *action,
                 unsigned does, bool restores)
{
    if (does & (DOES_RENAME | DOES_UNLINK))
        return move_name(state, action);
    if ((does & DOES_BIND) && !bind_name(model, state, action))
        return false;
    if (does == DOES_BIND)
        return true;
    const uint8_t bound = state->bound[index_of(model, action->use)];
    struct model_file *file = &state->files[bound];
    if (!bound)
        return false;
    /* A truncation that its write carries is dropped if another has overtaken it. */
    const bool carries = (does & DOES_EMPTY) && (does & DOES_WRITE);
    if ((does & DOES_EMPTY) && !(carries && restores))
        empty(model, file, action->use);
    if (does & DOES_WRITE)
        return write_to(model, file, action, restores && !carries);
    if (does & DOES_RESIZE) {
        file->value = value_resized(file->value, (size_t)action->offset);
        file->is_unknown |= file->is_removed;
    }
    if (file->is_unknown || !(does & (DOES_READ | DOES_SIZE)))
        return true;
    return does & DOES_READ ? is_read_from(file, action)
                            : (int64_t)value_bytes(file->value) == action->offset;
}

void model_count_excuses(const struct model *model, const struct model_state *state,
                         const struct action *action, bool restores)
{
    const struct model_file *file = &state->files[state->bound[index_of(model, action->use)]];
    if (action->is_in_doubt)
        excused("change-in-doubt");
    if (action->is_deferred)
        excused(action->does & DOES_BIND ? "deferred-creation" : "deferred-truncation");
    if (restores)
        excused("rewrite-restores");
    if (file->is_unknown && (action->does & (DOES_READ | DOES_SIZE)))
        excused("private-copy");
}
