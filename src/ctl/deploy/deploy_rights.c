/* SPDX-License-Identifier: MIT */
/*
 * Finds the tasks that the caller may not do, before any is done. The daemon has the last word:
 * this refuses only what is certain to fail.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "ctl/deploy/deploy_plan.h"
#include "formats/names.h"

static bool is_capable(int capability)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3] = {0};
    return syscall(SYS_capget, &header, data) < 0 || (data[0].effective & 1u << capability);
}

bool deploy_may_chmod(const struct deploy *d, const struct found *found)
{
    return d->plan->uid == found->entry.uid || is_capable(CAP_FOWNER);
}

bool deploy_is_member(uint32_t gid)
{
    return gid == getegid() || group_member(gid);
}

/* On a read-only mount a dry run still shows the difference, and a real one fails at once. */
static int check_directory(struct deploy *d, struct place *place)
{
    if (!place->found || place->is_writable)
        return 0;
    if (!S_ISDIR(place->found->entry.mode))
        return deploy_fail(d, -ENOTDIR, place->key, strerror(ENOTDIR));
    if (faccessat(d->mount_fd, *place->key ? place->key : ".", W_OK | X_OK, AT_EACCESS) < 0 &&
        errno != EROFS)
        return deploy_fail(d, -errno, place->key, strerror(errno));
    place->is_writable = true;
    return 0;
}

static int check_removal(struct deploy *d, const struct task *task)
{
    const struct place *place = task->place;
    if ((place->mode & S_ISVTX) && !deploy_may_chmod(d, task->found) &&
        !deploy_may_chmod(d, place->found))
        return deploy_fail(d, -EPERM, task->key, "it is another user's, in a sticky directory");
    int error = task->self ? deploy_find_volume(d, task->self) : 0;
    if (error == 0 && task->self && task->self->volume &&
        strcmp(task->self->volume->key, task->key) == 0)
        return deploy_fail(d, -EBUSY, task->key,
                           "that would delete a volume's directory: run raftfsctl volume remove "
                           "first, or take back a rename with volume move");
    return error;
}

static bool may_chown(const struct deploy *d, const struct task *task, bool new_inode)
{
    const struct deploy_entry *wanted = task->wanted;
    const struct place *place = task->place;
    uint32_t uid = d->plan->uid;
    if (is_capable(CAP_CHOWN))
        return true;
    if (wanted->uid != uid || (!new_inode && task->found->entry.uid != uid))
        return false;
    if (deploy_is_member(wanted->gid))
        return true;
    return new_inode ? (place->mode & S_ISGID) && place->gid == wanted->gid
                     : task->found->entry.gid == wanted->gid;
}

/*
 * Only the members know whether the volume allows such a link. A transaction that creates it and
 * then fails asks them, and changes nothing. Any other answer than a refusal is left to the task.
 */
static int probe_link(struct deploy *d, const struct task *task)
{
    struct txn_script script = {0};
    char key[PATH_MAX];
    const struct place *place = task->place;
    while (!place->found)
        place = place->parent;
    snprintf(key, sizeof(key), "%s%s" DEPLOY_STAGING_PREFIX "probe", place->key,
             *place->key ? "/" : "");
    unsigned line = txn_line(&script, "symlink", key);
    txn_value(&script, task->wanted->data, task->wanted->bytes);
    txn_line(&script, "mkdir", key);
    int error = txn_run(d->mount_fd, &script, &d->plan->reply);
    txn_script_free(&script);
    if (error != -EPERM || d->plan->reply.line != line)
        return 0;
    return deploy_fail(d, -EPERM, task->key,
                       "a client may make a symbolic link that is absolute or contains .. only in "
                       "a volume with --symlinks any");
}

/* What store/apply/confine.h forbids. One link answers for all. */
static int check_confinement(struct deploy *d, const struct task *task, bool *has_probed)
{
    if (S_ISREG(task->mode) && (task->mode & (S_ISUID | S_ISGID)) && task->cost.chmods)
        return deploy_fail(d, -EPERM, task->key, "a client may not give a file a set-ID bit");
    if (*has_probed || !S_ISLNK(task->mode) || !task->wanted || task->kind == TASK_ATTRIBUTES ||
        !target_leads_outside(task->wanted->data, task->wanted->bytes))
        return 0;
    *has_probed = true;
    return probe_link(d, task);
}

static int check_finish(struct deploy *d, const struct task *task)
{
    const struct deploy_entry *wanted = task->wanted;
    if (wanted->uid != d->plan->uid && !is_capable(CAP_FOWNER))
        return deploy_fail(d, -EPERM, task->key, "only its owner may set its modification time");
    for (size_t i = 0; task->by_calls && i < wanted->xattr_count; i++) {
        const char *name = wanted->xattrs[i].name;
        if (deploy_covers_xattr(d, name) && !deploy_takes_xattr(name) &&
            !is_capable(strcmp(name, "security.capability") == 0 ? CAP_SETFCAP : CAP_SYS_ADMIN))
            return deploy_fail(d, -EPERM, task->key,
                               "only root may set its trusted.* and security.* attributes");
    }
    return 0;
}

static int check_task(struct deploy *d, const struct task *task)
{
    bool in_place = task->kind == TASK_WRITE || task->kind == TASK_ATTRIBUTES;
    if (task->kind == TASK_OPEN_UP || task->kind == TASK_SEAL)
        return 0; /* planned only for the owner */
    if (task->kind == TASK_VOLUME)
        return 0; /* the caller has read .raft/volumes */
    if (task->kind == TASK_FINISH)
        return check_finish(d, task);
    if (task->kind == TASK_MKNOD && (S_ISCHR(task->mode) || S_ISBLK(task->mode)) &&
        !is_capable(CAP_MKNOD))
        return deploy_fail(d, -EPERM, task->key, "only root may create a device");
    bool changes_name = !in_place || task->cost.is_staged;
    int error = changes_name ? check_directory(d, task->place) : 0;
    if (error == 0 && changes_name && task->found)
        error = check_removal(d, task);
    if (error || task->kind == TASK_DELETE)
        return error;
    if (!changes_name && (task->cost.chmods || d->is_exact) && !deploy_may_chmod(d, task->found))
        return deploy_fail(d, -EPERM, task->key,
                           task->wanted->sets_xattrs
                               ? "only its owner may change its attributes"
                               : "only its owner may change its mode, which sync --no-perms keeps");
    if (task->wanted->sets_owner && task->cost.chowns && !may_chown(d, task, changes_name))
        return deploy_fail(d, -EPERM, task->key, "only root may give it that owner and group");
    return 0;
}

int deploy_check_rights(struct deploy *d)
{
    const struct task *tasks = (const void *)d->plan->tasks.data;
    int error = 0;
    bool has_probed = false;
    for (size_t i = 0; error == 0 && i < d->plan->tasks.bytes / sizeof(*tasks); i++) {
        error = check_task(d, &tasks[i]);
        if (error == 0 && d->on_client)
            error = check_confinement(d, &tasks[i], &has_probed);
    }
    return error;
}
