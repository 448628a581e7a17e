/* SPDX-License-Identifier: MIT */
/*
 * Turns the plan's tasks into transactions. A task is never split. Conditions are checked before a
 * transaction's first operation, so none is about what an earlier task has changed.
 *
 * A file that fits no transaction is *staged*: written without a name, given its attributes, linked
 * under a reserved name, and renamed by a transaction of its own with the task's condition.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "ctl/deploy_plan.h"

enum { PIECE_BYTES = 1024 * 1024, NAME_BYTES = 64 };

struct batch {
    struct deploy *d;
    struct txn_script script;
    char *piece;              /* PIECE_BYTES; NULL: sizes are only counted */
    const char *fresh;        /* a directory that this batch creates, or NULL */
    const struct task *first; /* of this batch */
    size_t changes_done;
};

/* The attributes that a task leaves. Those of a replaced file carry over. */
struct attributes {
    bool sets_owner;
    uint32_t uid;
    uint32_t gid;
    const struct deploy_xattr *xattrs;
    size_t xattr_count;
};

static bool is_in_place(const struct task *task)
{
    return task->kind == TASK_WRITE || task->kind == TASK_ATTRIBUTES;
}

static struct attributes attributes_of(const struct deploy *d, const struct task *task,
                                       bool new_inode)
{
    const struct deploy_entry *wanted = task->wanted;
    const struct found *found = task->found;
    struct attributes a = {0};
    if (new_inode && found && (found->entry.mode & S_IFMT) == (wanted->mode & S_IFMT))
        a = (struct attributes){d->plan->uid == 0, found->entry.uid, found->entry.gid,
                                found->xattrs, found->xattr_count};
    if (wanted->sets_owner) {
        a.sets_owner =
            new_inode || wanted->uid != found->entry.uid || wanted->gid != found->entry.gid;
        a.uid = wanted->uid;
        a.gid = wanted->gid;
    }
    if (wanted->sets_xattrs) {
        a.xattrs = wanted->xattrs;
        a.xattr_count = wanted->xattr_count;
    }
    return a;
}

/* What a new inode may have from its directory. */
static const struct deploy_xattr inherited[] = {{.name = DEPLOY_ACL},
                                                {.name = DEPLOY_DEFAULT_ACL},
                                                {.name = "user.raftfs.ttl"},
                                                {.name = "user.raftfs.lease"}};
enum { INHERITED = sizeof(inherited) / sizeof(inherited[0]) };

/* ---- Lines ---- */

static bool is_fresh(const struct batch *b, const char *key)
{
    size_t bytes = b->fresh ? strlen(b->fresh) : 0;
    return bytes && strncmp(key, b->fresh, bytes) == 0 && key[bytes] == '/';
}

static void add_guard(struct batch *b, const struct task *task)
{
    if (!task->guards || is_fresh(b, task->key))
        return;
    txn_line(&b->script, "if", task->key);
    if (task->found)
        txn_words(&b->script, "tag %" PRIu64, task->tag);
    else
        txn_words(&b->script, "absent");
}

/* Follows the removal of a hard link, which changes the tag of the file's other names. */
static void add_tag_query(struct batch *b, const struct task *task)
{
    if (task->next_link)
        txn_line(&b->script, "stat", task->next_link->key);
}

/* A directory has no condition, so a trailing slash keeps what has taken its place. */
static void add_delete(struct batch *b, const struct task *task)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s%s", task->key, S_ISDIR(task->found->entry.mode) ? "/" : "");
    txn_line(&b->script, "delete", path);
}

static void add_parents(struct batch *b, const struct task *task)
{
    const char *slash = strrchr(task->key, '/');
    if (task->kind != TASK_CREATE || task->key != b->d->plan->root || !slash)
        return;
    char *parent = memory_strdup(task->key);
    parent[slash - task->key] = '\0';
    txn_line(&b->script, "mkdirs", parent);
    memory_free(parent);
}

static void add_chmod(struct batch *b, const char *key, uint32_t mode)
{
    txn_line(&b->script, "chmod", key);
    txn_words(&b->script, "%o", mode & 07777);
}

static int add_content(struct batch *b, const struct task *task)
{
    struct content content = {.entry = task->wanted, .fd = -1};
    uint64_t bytes = task->wanted->bytes;
    txn_line(&b->script, S_ISLNK(task->mode) ? "symlink" : "put", task->key);
    if (!b->piece || b->script.bytes + bytes > TXN_TEXT_BYTES) { /* this text is never run */
        b->script.bytes += 1 + bytes;
        return 0;
    }
    int error = deploy_read(b->d, &content, b->piece, bytes);
    deploy_close(&content);
    if (error == 0)
        txn_value(&b->script, b->piece, bytes);
    return error;
}

/* An ACL changes the mode and chown(2) clears set-ID bits, so the mode is set after both. */
static void add_attributes(struct batch *b, const struct task *task, bool mode_is_known)
{
    bool in_place = is_in_place(task), is_link = S_ISLNK(task->mode);
    const struct attributes a = attributes_of(b->d, task, !in_place);
    const struct deploy_xattr *old = in_place ? task->found->xattrs : inherited;
    size_t old_count = in_place ? task->found->xattr_count : INHERITED;
    unsigned lines = b->script.lines;
    for (size_t i = 0; task->wanted->sets_xattrs && !is_link && i < old_count; i++) {
        if (deploy_find_xattr(a.xattrs, a.xattr_count, old[i].name))
            continue;
        txn_line(&b->script, "removexattr", task->key);
        txn_name(&b->script, old[i].name);
    }
    for (size_t i = 0; !is_link && i < a.xattr_count; i++) {
        if (!deploy_takes_xattr(a.xattrs[i].name) ||
            (in_place && deploy_has_xattr(old, old_count, &a.xattrs[i])))
            continue;
        txn_line(&b->script, "setxattr", task->key);
        txn_name(&b->script, a.xattrs[i].name);
        txn_value(&b->script, a.xattrs[i].value, a.xattrs[i].bytes);
    }
    if (a.sets_owner) {
        txn_line(&b->script, "chown", task->key);
        txn_words(&b->script, "%u:%u", a.uid, a.gid);
    }
    if (!is_link && (!mode_is_known || b->script.lines != lines))
        add_chmod(b, task->key, task->mode);
}

static int add_in_place(struct batch *b, const struct task *task)
{
    const struct txn_result *is = &task->found->entry;
    bool writes = task->kind == TASK_WRITE;
    bool opens = (writes || task->wanted->sets_xattrs) && b->d->plan->uid != 0 &&
                 b->d->plan->uid == is->uid && !(is->mode & S_IWUSR);
    if (opens)
        add_chmod(b, task->key, is->mode | S_IWUSR);
    int error = writes ? add_content(b, task) : 0;
    add_attributes(b, task, !opens && is->mode == task->mode && !(is->mode & (S_ISUID | S_ISGID)));
    return error;
}

static int add_task(struct batch *b, const struct task *task)
{
    int error = 0;
    add_guard(b, task);
    if (is_in_place(task))
        return add_in_place(b, task);
    if (task->kind == TASK_OPEN_UP || task->kind == TASK_SEAL) {
        add_chmod(b, task->key, task->mode);
        return 0;
    }
    if (task->kind != TASK_CREATE)
        add_delete(b, task);
    add_tag_query(b, task);
    if (task->kind == TASK_DELETE)
        return 0;
    add_parents(b, task);
    if (S_ISDIR(task->mode))
        txn_line(&b->script, "mkdir", task->key);
    else
        error = add_content(b, task);
    add_attributes(b, task, false);
    if (S_ISDIR(task->mode) && !is_fresh(b, task->key))
        b->fresh = task->key;
    return error;
}

/* ---- Transactions ---- */

static int explain(struct deploy *d, int error)
{
    char *reason = strrchr(d->why, ':');
    if (!reason || reason == d->why || !d->plan->reply.line)
        return error;
    bool raced = error == -ECANCELED || error == -ENOTEMPTY || error == -ENOENT ||
                 ((error == -ELOOP || error == -ENOTDIR) && reason[-1] == '/'); /* add_delete() */
    if (!raced)
        return error;
    snprintf(reason, sizeof(d->why) - (size_t)(reason - d->why), ": it was changed meanwhile");
    return -ECANCELED;
}

/* Takes the answers to add_tag_query(), for the conditions of later batches. */
static void take_tags(struct batch *b, const struct task *last)
{
    struct txn_result r;
    for (const struct task *task = b->first; task <= last; task++) {
        bool known = task->next_link != NULL;
        while (known && (known = txn_next(&b->d->plan->reply, &r)) && r.kind == TXN_TARGET)
            continue;
        if (!known || task->next_link <= last)
            continue;
        for (struct task *next = task->next_link; next; next = next->next_link)
            next->tag = r.tag;
    }
}

static void clear(struct batch *b)
{
    txn_rewind(&b->script, &(struct txn_script){0});
    b->fresh = NULL;
}

/* `last` is the last task in the script. */
static int flush(struct batch *b, const struct task *last)
{
    struct deploy *d = b->d;
    if (b->script.lines == 0)
        return 0;
    int error = deploy_run(d, &b->script);
    clear(b);
    if (error && !d->plan->reply.applied)
        return explain(d, error);
    take_tags(b, last);
    b->first = last + 1;
    d->index = d->plan->reply.index;
    d->transactions++;
    if (d->applied)
        d->applied(d, b->changes_done, last->changes_end);
    b->changes_done = last->changes_end;
    return 0;
}

/* ---- Staging ---- */

static int fail_errno(struct deploy *d, const char *key)
{
    return deploy_fail(d, -errno, key, strerror(errno));
}

static int write_content(struct batch *b, const struct task *task, int fd)
{
    struct content content = {.entry = task->wanted, .fd = -1};
    int error = 0;
    while (error == 0 && content.done < task->wanted->bytes) {
        uint64_t left = task->wanted->bytes - content.done;
        size_t bytes = left < PIECE_BYTES ? left : PIECE_BYTES;
        error = deploy_read(b->d, &content, b->piece, bytes);
        for (size_t done = 0; error == 0 && done < bytes;) {
            ssize_t written = write(fd, b->piece + done, bytes - done);
            error = written < 0 ? fail_errno(b->d, task->key) : 0;
            done += (size_t)written;
        }
    }
    deploy_close(&content);
    return error;
}

/* False with errno. */
static bool set_attributes(const struct deploy *d, const struct task *task, int fd)
{
    const struct attributes a = attributes_of(d, task, true);
    for (size_t i = 0; task->wanted->sets_xattrs && i < INHERITED; i++)
        if (fremovexattr(fd, inherited[i].name) < 0 && errno != ENODATA)
            return false;
    for (const struct deploy_xattr *x = a.xattrs; x && x < a.xattrs + a.xattr_count; x++)
        if (deploy_takes_xattr(x->name) && fsetxattr(fd, x->name, x->value, x->bytes, 0) < 0)
            return false;
    return (!a.sets_owner || fchown(fd, a.uid, a.gid) == 0) && fchmod(fd, task->mode & 07777) == 0;
}

static int publish(struct batch *b, const struct task *task, int dir, int fd, size_t dir_bytes)
{
    char self[NAME_BYTES], name[NAME_BYTES];
    struct stat st;
    if (!set_attributes(b->d, task, fd) || fsync(fd) < 0 || fstat(fd, &st) < 0)
        return fail_errno(b->d, task->key);
    snprintf(self, sizeof(self), "/proc/self/fd/%d", fd);
    snprintf(name, sizeof(name), DEPLOY_STAGING_PREFIX "%jx", (uintmax_t)st.st_ino);
    if (linkat(AT_FDCWD, self, dir, name, AT_SYMLINK_FOLLOW) < 0)
        return fail_errno(b->d, task->key);
    char *staged = memory_alloc(dir_bytes + NAME_BYTES);
    snprintf(staged, dir_bytes + NAME_BYTES, "%.*s%s", (int)dir_bytes, task->key, name);
    add_guard(b, task);
    if (task->found && S_ISDIR(task->found->entry.mode))
        add_delete(b, task);
    txn_line(&b->script, "rename", staged);
    txn_name(&b->script, task->key);
    memory_free(staged);
    add_tag_query(b, task);
    int error = flush(b, task);
    if (error)
        unlinkat(dir, name, 0);
    return error;
}

static int stage(struct batch *b, const struct task *task)
{
    const char *name = task->key;
    clear(b);
    if (!S_ISREG(task->mode))
        return deploy_fail(b->d, -E2BIG, task->key, "its attributes do not fit a transaction");
    add_parents(b, task);
    int error = b->script.lines ? deploy_run(b->d, &b->script) : 0;
    clear(b);
    int dir = error ? error : deploy_open_parent(b->d, task->key, &name);
    if (dir < 0)
        return dir;
    int fd = openat(dir, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    error = fd < 0 ? fail_errno(b->d, task->key) : write_content(b, task, fd);
    if (error == 0)
        error = publish(b, task, dir, fd, (size_t)(name - task->key));
    if (fd >= 0)
        close(fd);
    close(dir);
    return error;
}

/* ---- All tasks ---- */

static int apply_task(struct batch *b, const struct task *task)
{
    const struct txn_script mark = b->script;
    int error = add_task(b, task);
    if (error || txn_fits(&b->script))
        return error;
    if (mark.lines == 0)
        return stage(b, task);
    txn_rewind(&b->script, &mark);
    error = flush(b, task - 1);
    return error ? error : apply_task(b, task);
}

int deploy_apply(struct deploy *d)
{
    const struct task *tasks = (const void *)d->plan->tasks.data;
    size_t count = d->plan->tasks.bytes / sizeof(*tasks);
    struct batch b = {.d = d, .first = tasks, .piece = memory_alloc(PIECE_BYTES)};
    int error = 0;
    for (size_t i = 0; error == 0 && i < count; i++)
        error = apply_task(&b, &tasks[i]);
    if (error == 0 && count)
        error = flush(&b, &tasks[count - 1]);
    txn_script_free(&b.script);
    memory_free(b.piece);
    return error;
}

bool deploy_fits(struct deploy *d)
{
    const struct task *tasks = (const void *)d->plan->tasks.data;
    size_t count = d->plan->tasks.bytes / sizeof(*tasks);
    struct batch b = {.d = d};
    for (size_t i = 0; i < count && txn_fits(&b.script); i++)
        add_task(&b, &tasks[i]);
    bool fits = txn_fits(&b.script);
    txn_script_free(&b.script);
    return fits;
}
