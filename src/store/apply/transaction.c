/* SPDX-License-Identifier: MIT */
#include "store/apply/transaction.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/escape.h"
#include "store/apply/apply.h"
#include "store/apply/change_set.h"
#include "store/apply/operations.h"
#include "store/apply/permit.h"
#include "store/apply/rewrites.h"
#include "store/apply/steps.h"
#include "store/tables/content.h"
#include "store/waiting.h"

enum { LITTLE_STEPS = 8, NUMBER_TEXT_BYTES = 32 };

/* One transaction being applied. */
struct run {
    struct txn *t;
    const struct command *c;
    struct store_result *result;
    struct array output;
    struct array value;     /* scratch */
    struct array dropped;   /* inode numbers (txn.dropped) */
    struct array vacated;   /* txn.vacated */
    struct slice executing; /* STEP_EXECUTING's argument */

    /* The directory that was resolved last: the keys of a transaction usually share it. */
    struct slice dir_path;
    struct store_attr dir; /* ino 0: none. No step changes its mode or owner */

    bool has_savepoint;
    struct txn saved;
    struct change_set_mark changes;
};

/* What a path resolves to. */
struct target {
    uint64_t dir;
    struct slice name;
    bool wants_dir; /* by a trailing slash */
    bool exists;
    struct inode inode;
};

static struct bytes_reader steps_of(const struct command *c)
{
    return bytes_reader(c->data, c->data_bytes);
}

/* ---- Resolving paths ---- */

static int permit(struct run *run, const struct inode *inode, unsigned want)
{
    return permit_by_acl(run->t->sql, &run->c->caller, &inode->attr, want);
}

static int find_child(struct txn *t, uint64_t dir, struct slice name, struct inode *inode)
{
    struct dentry dentry;
    if (!tree_find(t, dir, (struct name){name.data, (uint8_t)name.bytes}, &dentry))
        return -ENOENT;
    return tree_get(t, dentry.ino, inode) ? 0 : -EUCLEAN;
}

static int enter(struct run *run, const struct inode *dir)
{
    if (!S_ISDIR(dir->attr.mode))
        return S_ISLNK(dir->attr.mode) ? -ELOOP : -ENOTDIR;
    return permit(run, dir, PERMIT_EXECUTE);
}

/* Sets run->dir to a directory that the caller may search. */
static int resolve_dir(struct run *run, struct slice path)
{
    struct inode dir;
    struct slice rest = path, name;
    if (run->dir.ino && path.bytes == run->dir_path.bytes &&
        memcmp(path.data, run->dir_path.data, path.bytes) == 0)
        return 0;
    int error = tree_get(run->t, STORE_ROOT_INO, &dir) ? enter(run, &dir) : -EUCLEAN;
    while (error == 0 && steps_next_name(&rest, &name)) {
        error = find_child(run->t, dir.attr.ino, name, &dir);
        if (error == 0)
            error = enter(run, &dir);
    }
    run->dir_path = path;
    run->dir = error ? (struct store_attr){0} : dir.attr;
    return error;
}

static bool caller_holds_rewrite(const struct run *run, uint64_t ino)
{
    struct bytes_reader steps = steps_of(run->c);
    struct step step;
    while (steps_next(&steps, &step))
        if (step.kind == STEP_HOLDS && step.number == ino)
            return rewrites_has_turn(run->t, ino, run->c->session);
    return false;
}

/* 0 also if only the last component is missing. */
static int resolve(struct run *run, struct slice path, struct target *target)
{
    const struct store_attr *attr = &target->inode.attr;
    target->name = steps_last_name(path);
    target->wants_dir = target->name.data + target->name.bytes < path.data + path.bytes;
    target->exists = false;
    int error =
        resolve_dir(run, (struct slice){path.data, (size_t)(target->name.data - path.data)});
    if (error)
        return error;
    target->dir = run->dir.ino;
    error = find_child(run->t, target->dir, target->name, &target->inode);
    if (error)
        return error == -ENOENT ? 0 : error;
    if (target->wants_dir && !S_ISDIR(attr->mode))
        return S_ISLNK(attr->mode) ? -ELOOP : -ENOTDIR;
    if (attr->rewriting && !caller_holds_rewrite(run, attr->ino)) {
        run->result->attr = *attr;
        return TRANSACTION_BLOCKED;
    }
    /* Too much work for the event loop: the apply thread repeats the entry. */
    if (attr->size_bytes > LITTLE_FILE_BYTES && !waiting_is_allowed())
        return run->t->sql->error = -EAGAIN;
    target->exists = true;
    return 0;
}

/* For conditions and `get`: a path below a missing directory is absent, too. */
static int look_up(struct run *run, struct slice path, struct target *target)
{
    int error = resolve(run, path, target);
    return error == -ENOENT || error == -ENOTDIR ? 0 : error;
}

static int require_file(const struct inode *inode)
{
    if (S_ISDIR(inode->attr.mode))
        return -EISDIR;
    if (S_ISLNK(inode->attr.mode))
        return -ELOOP;
    return S_ISREG(inode->attr.mode) ? 0 : -ENXIO;
}

/* ---- Reading ---- */

/* Valid until the next call. */
static const char *read_value(struct run *run, const struct inode *inode)
{
    run->value.bytes = 0;
    char *value = array_extend(&run->value, inode->attr.size_bytes);
    if (inode->attr.size_bytes)
        content_read(run->t->sql, inode, 0, inode->attr.size_bytes, value);
    return value;
}

static bool has_value(struct run *run, const struct inode *inode, struct slice value)
{
    return inode->attr.size_bytes == value.bytes &&
           memcmp(read_value(run, inode), value.data, value.bytes) == 0;
}

static int check_condition(struct run *run, const struct step *step)
{
    struct target target;
    int error = look_up(run, step->path, &target);
    if (error)
        return error;
    if (step->kind == STEP_IF_EXISTS || step->kind == STEP_IF_ABSENT)
        return target.exists == (step->kind == STEP_IF_EXISTS) ? 0 : -ECANCELED;
    if (!target.exists || !S_ISREG(target.inode.attr.mode))
        return -ECANCELED;
    error = permit(run, &target.inode, PERMIT_READ);
    if (error)
        return error;
    if (step->kind == STEP_IF_REVISION)
        return store_revision(&target.inode.attr) == step->number ? 0 : -ECANCELED;
    return has_value(run, &target.inode, step->argument) ? 0 : -ECANCELED;
}

static void print(struct run *run, const char *text)
{
    array_append(&run->output, text, strlen(text));
}

static void print_escaped(struct run *run, const char *data, size_t bytes)
{
    escape_encode(array_extend(&run->output, escape_length(data, bytes)), data, bytes);
}

static int print_value(struct run *run, const struct inode *inode)
{
    char revision[NUMBER_TEXT_BYTES];
    int error = require_file(inode);
    if (error == 0)
        error = permit(run, inode, PERMIT_READ);
    if (error || inode->attr.size_bytes > STORE_VALUE_BYTES)
        return error ? error : -E2BIG;
    snprintf(revision, sizeof(revision), " %" PRIu64 " ", store_revision(&inode->attr));
    print(run, revision);
    print_escaped(run, read_value(run, inode), inode->attr.size_bytes);
    return 0;
}

/* Every node formats the output, because its length decides the outcome. */
static int get(struct run *run, const struct step *step)
{
    struct target target;
    int error = look_up(run, step->path, &target);
    if (error)
        return error;
    print(run, target.exists ? "value " : "absent ");
    print_escaped(run, step->path.data, step->path.bytes);
    error = target.exists ? print_value(run, &target.inode) : 0;
    print(run, "\n");
    return error == 0 && run->output.bytes > STORE_VALUE_BYTES ? -E2BIG : error;
}

/* ---- Changing ---- */

/* The counter of cookies never repeats, and each new name advances it. */
static uint64_t new_ino(struct txn *t)
{
    const uint64_t first = (uint64_t)TRANSACTION_FIRST_SESSION << 32;
    struct inode taken; /* only if an earlier release has granted one of those sessions */
    while (tree_get(t, first + t->state.next_cookie, &taken))
        t->state.next_cookie++;
    return first + t->state.next_cookie;
}

static struct command command_for(const struct run *run, enum command_op op,
                                  const struct target *target)
{
    return (struct command){.op = op,
                            .session = run->c->session,
                            .caller = run->c->caller,
                            .parent = target->dir,
                            .name = target->name.data,
                            .name_bytes = (uint8_t)target->name.bytes};
}

static uint32_t with_umask(const struct run *run, uint32_t mode)
{
    return mode | (run->c->mode & 0777) << COMMAND_UMASK_SHIFT;
}

static int apply_rule(struct run *run, const struct command *c)
{
    struct store_result result = {0};
    return operation_find(c->op)->apply(run->t, c, &result);
}

static int require_writable(struct run *run, const struct inode *inode)
{
    struct bytes_reader executing = bytes_reader(run->executing.data, run->executing.bytes);
    int error = require_file(inode);
    while (error == 0 && bytes_left(&executing) >= sizeof(uint64_t))
        if (bytes_get_u64(&executing) == inode->attr.ino)
            return permit(run, inode, PERMIT_WRITE) ? -EACCES : -ETXTBSY;
    return error;
}

static int put(struct run *run, const struct step *step, const struct target *target)
{
    int error = target->exists ? require_writable(run, &target->inode) : 0;
    if (error || target->wants_dir)
        return error ? error : -EISDIR;
    struct command c = command_for(run, COMMAND_CREATE, target);
    c.flags = COMMAND_WITH_DATA | COMMAND_TRUNCATE |
              (command_caller_is_root(&c.caller) ? 0 : COMMAND_KILL_SUID);
    c.data = step->argument.data;
    c.data_bytes = (uint32_t)step->argument.bytes;
    if (target->exists)
        return apply_create_existing(run->t, &c, &run->dir, &target->inode,
                                     &(struct store_result){0});
    c.ino = new_ino(run->t);
    c.mode = with_umask(run, 0666);
    return apply_rule(run, &c);
}

static int make_dir(struct run *run, const struct target *target)
{
    struct command c = command_for(run, COMMAND_MKDIR, target);
    c.ino = new_ino(run->t);
    c.mode = with_umask(run, 0777);
    return apply_rule(run, &c);
}

static int remove_path(struct run *run, const struct target *target)
{
    bool is_dir = target->exists && S_ISDIR(target->inode.attr.mode);
    struct command c = command_for(run, is_dir ? COMMAND_RMDIR : COMMAND_UNLINK, target);
    return apply_rule(run, &c);
}

static int rename_path(struct run *run, const struct step *step, const struct target *from)
{
    struct target to;
    int error = resolve(run, step->argument, &to);
    if (error)
        return error;
    if (to.wants_dir && from->exists && !S_ISDIR(from->inode.attr.mode))
        return -ENOTDIR;
    struct command c = command_for(run, COMMAND_RENAME, from);
    c.new_parent = to.dir;
    c.new_name = to.name.data;
    c.new_name_bytes = (uint8_t)to.name.bytes;
    run->dir.ino = 0; /* its path may change */
    return apply_rule(run, &c);
}

static int change(struct run *run, const struct step *step)
{
    struct target target;
    int error = resolve(run, step->path, &target);
    if (error)
        return error;
    run->t->ordinal = (uint16_t)(step->line - 1);
    switch (step->kind) {
    case STEP_PUT:
        return put(run, step, &target);
    case STEP_MKDIR:
        return make_dir(run, &target);
    case STEP_DELETE:
        return remove_path(run, &target);
    default:
        return rename_path(run, step, &target);
    }
}

/* ---- All or nothing ---- */

static void set_savepoint(struct run *run)
{
    struct txn *t = run->t;
    sql_savepoint(t->sql);
    run->has_savepoint = true;
    run->saved = *t;
    run->changes = change_set_mark(t);
}

static void roll_back(struct run *run)
{
    struct txn *t = run->t;
    sql_release(t->sql, true);
    *t = run->saved;
    change_set_truncate(t, run->changes);
}

static void drop_inodes(struct run *run)
{
    struct inode inode;
    for (size_t at = 0; at < run->dropped.bytes; at += sizeof(uint64_t)) {
        uint64_t ino;
        memcpy(&ino, run->dropped.data + at, sizeof(ino));
        if (tree_get(run->t, ino, &inode))
            apply_drop_inode(run->t, &inode);
    }
}

static int check_conditions(struct run *run)
{
    struct bytes_reader steps = steps_of(run->c);
    struct step step;
    int error = 0;
    while (error == 0 && steps_next(&steps, &step)) {
        run->result->offset = step.line;
        if (step.kind == STEP_EXECUTING)
            run->executing = step.argument;
        error = step_is_condition(&step) ? check_condition(run, &step) : 0;
    }
    return error;
}

/* A rule that fails has changed nothing, so the last step needs no savepoint. */
static int run_operations(struct run *run)
{
    struct bytes_reader steps = steps_of(run->c);
    struct step step;
    int error = 0;
    while (error == 0 && steps_next(&steps, &step)) {
        run->result->offset = step.line;
        if (step_changes(&step) && !run->has_savepoint && bytes_left(&steps) > 0)
            set_savepoint(run);
        if (step_changes(&step))
            error = change(run, &step);
        else if (step.kind == STEP_GET)
            error = get(run, &step);
    }
    return error;
}

static int run_atomically(struct run *run)
{
    struct txn *t = run->t;
    t->dropped = &run->dropped;
    t->vacated = &run->vacated;
    int error = run_operations(run);
    if (error && run->has_savepoint)
        roll_back(run);
    else if (run->has_savepoint)
        sql_release(t->sql, false);
    t->dropped = NULL;
    t->vacated = NULL;
    t->ordinal = 0;
    if (error == 0)
        drop_inodes(run);
    return error;
}

int transaction_apply(struct txn *t, const struct command *c, struct store_result *r)
{
    struct run run = {.t = t, .c = c, .result = r, .executing = {"", 0}};
    if (!steps_are_valid(c->data, c->data_bytes))
        return -EINVAL;
    int error = rewrites_reserve(t, c);
    if (error == 0)
        error = check_conditions(&run);
    if (error == 0)
        error = run_atomically(&run);
    if (error == 0)
        r->offset = t->index;
    if (error == 0 && run.output.bytes && t->changes && t->node == t->changes->incarnation)
        r->output = buf_copy(run.output.data, (uint32_t)run.output.bytes);
    array_free(&run.output);
    array_free(&run.value);
    array_free(&run.dropped);
    array_free(&run.vacated);
    return error;
}

bool transaction_is_little(const struct command *c)
{
    struct bytes_reader steps = steps_of(c);
    struct step step;
    for (int count = 0; steps_next(&steps, &step); count++)
        if (count == LITTLE_STEPS || step.kind == STEP_DELETE || step.kind == STEP_RENAME)
            return false;
    return true;
}
