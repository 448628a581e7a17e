/* SPDX-License-Identifier: MIT */
/*
 * model_names.c - the effect of each action on names (model.h).
 *
 * Each function returns the errno that its operation gives, or 0. Programs keep directories and
 * files under different names.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "oracle/model.h"

enum { FILE_MODE = S_IFREG | 0644, DIRECTORY_MODE = S_IFDIR | 0755 };

/* An action that cannot happen at this moment, whatever its result. */
enum { NOT_NOW = -1 };

static bool lacks_parent(const struct model *model, const struct model_state *state, int name)
{
    const int parent = model->group->parents[name];
    return parent >= 0 && !state->names[parent];
}

static struct model_file *create(struct model_state *state, int name, int file, mode_t mode,
                                 const struct call *call)
{
    state->names[name] = (uint8_t)file;
    state->files[file] =
        (struct model_file){.mode = (uint16_t)mode, .links = 1, .is_roots = call->user == 0};
    return &state->files[file];
}

/* ---- Opening ---- */

/* The other user is not in root's group. */
static bool permits(const struct model_file *file, const struct call *open)
{
    const bool reads = (open->flags & O_ACCMODE) != O_WRONLY;
    const bool writes = (open->flags & O_ACCMODE) != O_RDONLY || (open->flags & O_TRUNC);
    return (!reads || (file->mode & (file->is_roots ? S_IROTH : S_IRUSR))) &&
           (!writes || (file->mode & (file->is_roots ? S_IWOTH : S_IWUSR)));
}

static int bind_name(const struct model *model, struct model_state *state, const struct use *use)
{
    const struct call *call = use->call;
    const int flags = call->kind == CALL_OPEN ? call->flags : 0;
    const uint8_t *name = &state->names[use->name];
    if (*name && (flags & O_CREAT) && (flags & O_EXCL))
        return EEXIST;
    if (!*name && (!(flags & O_CREAT) || lacks_parent(model, state, use->name)))
        return ENOENT;
    if (*name && call->kind == CALL_OPEN && call->user && (model->rules & RULE_PERMITTED) &&
        !permits(&state->files[*name], call))
        return NOT_NOW;
    if (!*name) {
        struct model_file *file =
            create(state, use->name, model->created[model_use(model, use)], FILE_MODE, call);
        model_empty(model, file, use);
        if (!(flags & (O_TRUNC | O_EXCL)))
            file->rewriter = 0;
    }
    state->bound[model_use(model, use)] = *name;
    return 0;
}

/* ---- Names that come and go ---- */

static int link_name(const struct model *model, struct model_state *state,
                     const struct action *action)
{
    const uint8_t file = state->bound[model_use(model, action->use)];
    if (state->names[action->new_name])
        return EEXIST;
    if (!state->files[file].links || lacks_parent(model, state, action->new_name))
        return ENOENT;
    state->names[action->new_name] = file;
    state->files[file].links++;
    return 0;
}

static int remove_name(const struct model *model, struct model_state *state, int name)
{
    if (!state->names[name])
        return ENOENT;
    for (int i = 0; i < model->group->name_count; i++)
        if (model->group->parents[i] == name && state->names[i])
            return ENOTEMPTY;
    state->files[state->names[name]].links--;
    state->names[name] = 0;
    return 0;
}

static int move_name(const struct model *model, struct model_state *state, int from, int to,
                     int flags)
{
    const uint8_t moved = state->names[from], replaced = state->names[to];
    if (!moved || lacks_parent(model, state, to) || (flags == RENAME_EXCHANGE && !replaced))
        return ENOENT;
    if (flags == RENAME_NOREPLACE && replaced)
        return EEXIST;
    if (moved == replaced)
        return 0;
    const int error = replaced && !flags ? remove_name(model, state, to) : 0;
    if (error)
        return error;
    state->names[from] = state->names[to];
    state->names[to] = moved;
    return 0;
}

static int make_directory(const struct model *model, struct model_state *state,
                          const struct action *action)
{
    if (state->names[action->name])
        return EEXIST;
    if (lacks_parent(model, state, action->name))
        return ENOENT;
    create(state, action->name, model->created[model_use(model, action->use)], DIRECTORY_MODE,
           action->call);
    return 0;
}

/* ---- Transactions ---- */

static bool has_data(const struct model_file *file, const struct transaction_line *line)
{
    return file ? line->data && file->value == value_of(line->data, line->data_bytes) : !line->data;
}

static int put(const struct model *model, struct model_state *state, const struct action *action,
               const struct transaction_line *line)
{
    const int name = group_name(model->group, line->path);
    const int place = (int)(line - action->call->transaction->lines);
    if (!state->names[name])
        create(state, name, model->created[model_use(model, action->use)] + place, FILE_MODE,
               action->call);
    struct model_file *file = &state->files[state->names[name]];
    model_empty(model, file, action->use);
    file->value = value_of(line->data, line->data_bytes);
    file->write_order = line->data_bytes ? (uint32_t)action->call->begin.order : 0;
    return 0;
}

/* A deferred truncation may count as earlier than a transaction that sees no value. */
static bool may_overtake(const struct model *model, const struct model_file *file,
                         const struct action *action)
{
    transaction_for_each (line, action->call->transaction)
        if (line->kind == LINE_EQUALS || line->kind == LINE_GET)
            return false;
    const struct use *use =
        &model->group->uses[(file->rewriter ? file->rewriter : file->emptier) - 1];
    return value_bytes(file->value) == 0 && use->truncation && use->truncation->is_deferred;
}

static int apply_line(const struct model *model, struct model_state *state,
                      const struct action *action, const struct transaction_line *line)
{
    const int name = group_name(model->group, line->path);
    const struct model_file *file = state->names[name] ? &state->files[state->names[name]] : NULL;
    if (file && file->is_doomed && line->kind != LINE_PUT)
        return NOT_NOW;
    if (file && (file->rewriter || file->is_bare) && !action->sees_parts &&
        !may_overtake(model, file, action))
        return NOT_NOW;
    switch (line->kind) {
    case LINE_EXISTS:
        return file ? 0 : ECANCELED;
    case LINE_ABSENT:
        return file ? ECANCELED : 0;
    case LINE_EQUALS:
        return has_data(file, line) ? 0 : ECANCELED;
    case LINE_GET:
        return !action->call->transaction->has_results || has_data(file, line) ? 0 : NOT_NOW;
    case LINE_PUT:
        return put(model, state, action, line);
    case LINE_DELETE:
        return remove_name(model, state, name);
    default:
        return move_name(model, state, name, group_name(model->group, line->new_path), 0);
    }
}

static int transact(const struct model *model, struct model_state *state,
                    const struct action *action)
{
    int error = 0;
    transaction_for_each (line, action->call->transaction) /* conditions come first */
        if (!error && line->kind <= LINE_EQUALS)
            error = apply_line(model, state, action, line);
    transaction_for_each (line, action->call->transaction)
        if (!error && line->kind > LINE_EQUALS)
            error = apply_line(model, state, action, line);
    return error;
}

/* ---- Any of these ---- */

static int apply(const struct model *model, struct model_state *state, const struct action *action,
                 unsigned does)
{
    switch (does) {
    case DOES_BIND:
        return bind_name(model, state, action->use);
    case DOES_LINK:
        return link_name(model, state, action);
    case DOES_RENAME:
        return move_name(model, state, action->name, action->new_name, action->call->flags);
    case DOES_UNLINK:
        return remove_name(model, state, action->name);
    case DOES_MKDIR:
        return make_directory(model, state, action);
    case DOES_LOOK:
        return state->names[action->name] ? EEXIST : ENOENT;
    default:
        return transact(model, state, action);
    }
}

bool model_apply_to_names(const struct model *model, struct model_state *state,
                          const struct action *action, unsigned does)
{
    if (!action->error)
        return apply(model, state, action, does) == 0;
    struct model_state discarded = *state;
    return apply(model, &discarded, action, does) == action->error;
}
