/* SPDX-License-Identifier: MIT */
/* A transaction's changes. Each becomes the command of its system call, and uses that rule. */
#include <errno.h>
#include <sys/stat.h>

#include "store/apply/apply.h"
#include "store/apply/confine.h"
#include "store/apply/operations.h"
#include "store/apply/permit.h"
#include "store/tables/dentry.h"
#include "store/tables/volumes.h"
#include "store/transaction/transaction.h"
#include "store/transaction/transaction_run.h"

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
    int error = run_require_file(inode);
    while (error == 0 && bytes_left(&executing) >= sizeof(uint64_t))
        if (bytes_get_u64(&executing) == inode->attr.ino)
            return run_permit(run, inode, PERMIT_WRITE) ? -EACCES : -ETXTBSY;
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
    run_invalidate(run, target);
    return apply_rule(run, &c);
}

static int rename_path(struct run *run, const struct step *step, const struct target *from)
{
    struct target to;
    int error = run_resolve(run, step->argument, &to);
    if (error == 0)
        error = run_await(run, &to);
    if (error)
        return error;
    if (to.wants_dir && from->exists && !S_ISDIR(from->inode.attr.mode))
        return -ENOTDIR;
    struct command c = command_for(run, COMMAND_RENAME, from);
    c.new_parent = to.dir;
    c.new_name = to.name.data;
    c.new_name_bytes = (uint8_t)to.name.bytes;
    run_invalidate(run, from);
    run_invalidate(run, &to);
    return apply_rule(run, &c);
}

static int make_symlink(struct run *run, const struct step *step, const struct target *target)
{
    struct command c = command_for(run, COMMAND_SYMLINK, target);
    c.ino = new_ino(run->t);
    c.data = step->argument.data;
    c.data_bytes = (uint32_t)step->argument.bytes;
    return target->wants_dir && !target->exists ? -ENOENT : apply_rule(run, &c);
}

/* ---- Attributes ---- */

static bool is_mapped(const struct command_ids *ids, uint32_t id)
{
    for (int i = 0; i < COMMAND_ID_RANGES; i++)
        if (id >= ids->ranges[i].first && id - ids->ranges[i].first < ids->ranges[i].count)
            return true;
    return id == STEP_SAME_ID;
}

static void set_owner(struct command *c, uint64_t ids)
{
    c->uid = (uint32_t)(ids >> 32);
    c->gid = (uint32_t)ids;
    c->set = (c->uid == STEP_SAME_ID ? 0 : COMMAND_SET_UID) |
             (c->gid == STEP_SAME_ID ? 0 : COMMAND_SET_GID);
    /* chown(2) cannot name an id outside the caller's user namespace; a text can. */
    if (!is_mapped(&c->caller.mapped_uids, c->uid) || !is_mapped(&c->caller.mapped_gids, c->gid))
        c->caller.capabilities &= ~(1u << CAP_CHOWN);
}

static void set_xattr(struct command *c, const struct step *step)
{
    struct slice name = step_attribute(step);
    c->op = step->kind == STEP_SETXATTR ? COMMAND_SETXATTR : COMMAND_REMOVEXATTR;
    c->attribute = name.data;
    c->attribute_bytes = (uint32_t)name.bytes;
    if (step->kind == STEP_SETXATTR) {
        c->data = name.data + name.bytes + 1;
        c->data_bytes = (uint32_t)(step->argument.bytes - name.bytes - 1);
    }
}

static int set_attribute(struct run *run, const struct step *step, const struct target *target)
{
    if (!target->exists)
        return -ENOENT;
    if (S_ISLNK(target->inode.attr.mode) && step->kind != STEP_CHOWN && step->kind != STEP_MTIME)
        return -ELOOP;
    struct command c = {.op = COMMAND_SETATTR,
                        .session = run->c->session,
                        .caller = run->c->caller,
                        .ino = target->inode.attr.ino};
    if (step->kind == STEP_CHMOD) {
        c.set = COMMAND_SET_MODE;
        c.mode = (uint32_t)step->number;
    } else if (step->kind == STEP_CHOWN) {
        set_owner(&c, step->number);
    } else if (step->kind == STEP_MTIME) {
        c.set = COMMAND_SET_MTIME;
        c.mtime_ns = (int64_t)step->number;
    } else {
        set_xattr(&c, step);
    }
    if (run->t->client.volume && run->t->client.visited > CONFINE_VISITS)
        return -E2BIG;
    run_invalidate(run, target);
    int error = apply_rule(run, &c);
    return error == -ENODATA ? 0 : error;
}

/* ---- Subtrees ---- */

/* Moves `target` from a directory to target->name in it, which is made if it is missing. */
static int find_or_make_dir(struct run *run, struct target *target)
{
    const struct name name = {target->name.data, (uint8_t)target->name.bytes};
    struct dentry dentry;
    target->dir = target->inode.attr.ino;
    bool is_new = !tree_find(run->t, target->dir, name, &dentry);
    if (is_new) {
        int error = run_visit(run);
        if (error == 0)
            error = make_dir(run, target);
        if (error || !tree_find(run->t, target->dir, name, &dentry))
            return error ? error : -EUCLEAN;
    }
    if (!tree_get(run->t, dentry.ino, &target->inode))
        return -EUCLEAN;
    return S_ISLNK(target->inode.attr.mode) ? -ELOOP : run_reach(run, &target->inode, is_new);
}

static bool has_names(struct slice path)
{
    struct slice name;
    return steps_next_name(&path, &name);
}

/* Resolves each name in the one before: a path may have thousands. */
static int make_dirs(struct run *run, struct slice path)
{
    struct target target;
    int error = run_resolve(run, (struct slice){path.data, 0}, &target);
    while (error == 0 && has_names(path)) {
        error = run_enter(run, &target, &path);
        if (error == 0 && steps_next_name(&path, &target.name))
            error = find_or_make_dir(run, &target);
    }
    return error == 0 && !S_ISDIR(target.inode.attr.mode) ? -EEXIST : error;
}

/* Asked after its names were visited: only a volume below it can have left any. */
static bool leads_to_volume(struct run *run, const struct inode *inode)
{
    return S_ISDIR(inode->attr.mode) &&
           (volumes_is_root(run->t, inode) || !dentry_table_is_empty(run->t->sql, inode->attr.ino));
}

static int remove_visited(struct run *run, const struct step *step, const struct target *target,
                          bool is_top)
{
    if (is_top && (step_options(step) & STEP_PREFIX))
        return S_ISLNK(target->inode.attr.mode) ? -ELOOP : 0;
    if ((step_options(step) & STEP_PREFIX) && leads_to_volume(run, &target->inode))
        return 0;
    int error = run_await(run, target);
    return error ? error : remove_path(run, target);
}

/* As rm(1), which has to list a directory unless it is empty. */
static int remove_or_descend(struct run *run, const struct step *step, const struct target *target,
                             bool is_top)
{
    if (!S_ISDIR(target->inode.attr.mode) ||
        dentry_table_is_empty(run->t->sql, target->inode.attr.ino))
        return remove_visited(run, step, target, is_top);
    int error = run_permit(run, &target->inode, PERMIT_READ | PERMIT_EXECUTE);
    return error ? error : RUN_DESCEND;
}

static int remove_tree(struct run *run, const struct step *step)
{
    struct target target;
    int error = run_look_up(run, step->path, &target);
    return error || !target.exists
               ? error
               : run_walk(run, step, &target, remove_or_descend, remove_visited);
}

int run_change(struct run *run, const struct step *step)
{
    struct target target;
    run->t->ordinal = (uint16_t)(step->line - 1);
    if (step->kind == STEP_MKDIRS)
        return make_dirs(run, step->path);
    if (step->kind == STEP_RMTREE)
        return remove_tree(run, step);
    int error = run_resolve(run, step->path, &target);
    if (error == 0)
        error = run_await(run, &target);
    if (error)
        return error;
    switch (step->kind) {
    case STEP_PUT:
        return put(run, step, &target);
    case STEP_MKDIR:
        return make_dir(run, &target);
    case STEP_DELETE:
        return remove_path(run, &target);
    case STEP_RENAME:
        return rename_path(run, step, &target);
    case STEP_SYMLINK:
        return make_symlink(run, step, &target);
    default:
        return set_attribute(run, step, &target);
    }
}
