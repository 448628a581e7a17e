/* SPDX-License-Identifier: MIT */
/*
 * Puts the tasks in the safest order that fits the quotas, which hold after each step.
 *
 * Readers see the state between batches. So batches add first, then replace files, then links, and
 * delete last: nothing refers to what is not there yet, or no longer. The later orders give up more
 * of that to free up space earlier.
 *
 * Each task has a *role*, and an order ranks the roles. Tasks of one rank stay in the order of the
 * walk, in which a directory is created before its names and removed after them.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "ctl/ctl.h"
#include "ctl/deploy/deploy_plan.h"

enum order { BY_NAME, ADD_FIRST, DELETE_FIRST, SHRINK_FIRST, TIGHTEST, ORDERS };

/* clang-format off */
static const uint8_t ranks[ORDERS][ROLES] = {
    /*                prepare add add_link shrink replace shrink_link link clear delete yield call seal */
    [BY_NAME] =      {0,      0,  0,       0,     0,      0,          0,   0,    0,     0,    0,   0},
    [ADD_FIRST] =    {0,      1,  2,       3,     3,      4,          4,   4,    5,     6,    6,   7},
    [DELETE_FIRST] = {0,      2,  3,       4,     4,      5,          5,   1,    1,     1,    6,   7},
    [SHRINK_FIRST] = {0,      4,  5,       2,     3,      6,          6,   1,    1,     1,    7,   8},
    [TIGHTEST] =     {0,      3,  3,       2,     3,      2,          3,   1,    1,     1,    4,   5},
};
/* clang-format on */

static struct task *tasks_of(const struct deploy *d, size_t *count)
{
    *count = d->plan->tasks.bytes / sizeof(struct task);
    return (void *)d->plan->tasks.data;
}

/* ---- Roles ---- */

static enum role role_of(const struct task *task)
{
    bool shrinks = task->cost.bytes <= 0;
    if (task->kind == TASK_SEAL || task->kind == TASK_FINISH)
        return ROLE_SEAL;
    if (task->kind == TASK_MKNOD || task->kind == TASK_LINK)
        return ROLE_CALL;
    if (task->kind == TASK_DELETE)
        return task->role; /* the walk knows why */
    if (task->kind == TASK_CREATE || task->kind == TASK_VOLUME)
        return S_ISLNK(task->mode) ? ROLE_ADD_LINK : ROLE_ADD;
    if (S_ISDIR(task->mode) && task->kind != TASK_REPLACE)
        return ROLE_PREPARE;
    if (S_ISLNK(task->mode) || S_ISDIR(task->found->entry.mode))
        return shrinks ? ROLE_SHRINK_LINK : ROLE_LINK;
    return shrinks ? ROLE_SHRINK : ROLE_REPLACE;
}

/* A directory that replaces a file or link is filled at once: its tasks follow it in the walk. */
static void assign_roles(struct task *tasks, size_t count, bool is_exact)
{
    for (size_t first = 0, end; first < count; first = end) {
        const struct task *task = &tasks[first];
        enum role role = role_of(task);
        int64_t bytes = task->cost.bytes;
        end = first + 1;
        if (task->kind == TASK_REPLACE && S_ISDIR(task->mode)) {
            while (end < count && mounts_is_beneath(tasks[end].key, task->key))
                bytes += tasks[end++].cost.bytes;
            role = bytes <= 0 ? ROLE_SHRINK : ROLE_REPLACE;
        }
        for (size_t i = first; i < end; i++) {
            enum role own = role_of(&tasks[i]);
            tasks[i].role = is_exact && own >= ROLE_CALL ? own : role;
            tasks[i].position = i;
        }
    }
}

static int compare_ranks(const void *left, const void *right, void *order)
{
    const struct task *a = left, *b = right;
    const uint8_t *rank = ranks[*(const enum order *)order];
    if (rank[a->role] != rank[b->role])
        return rank[a->role] - rank[b->role];
    return (a->position > b->position) - (a->position < b->position);
}

/* ---- Hard links ---- */

static int compare_tags(const void *left, const void *right)
{
    const struct task *a = *(struct task *const *)left, *b = *(struct task *const *)right;
    return a->tag != b->tag ? (a->tag > b->tag) - (a->tag < b->tag) : (a > b) - (a < b);
}

/* The names of one file have one tag. Its bytes are freed with the last of them. */
static void chain_hard_links(struct task *tasks, size_t count)
{
    struct task **sorted = memory_alloc((count + 1) * sizeof(void *));
    size_t linked = 0;
    for (size_t i = 0; i < count; i++)
        if (tasks[i].found && tasks[i].found->entry.links > 1 &&
            !S_ISDIR(tasks[i].found->entry.mode))
            sorted[linked++] = &tasks[i];
    qsort(sorted, linked, sizeof(void *), compare_tags);
    for (size_t i = 0, names = 1; i < linked; i++) {
        bool more = i + 1 < linked && sorted[i + 1]->tag == sorted[i]->tag;
        sorted[i]->next_link = more ? sorted[i + 1] : NULL;
        sorted[i]->keeps_inode = names < sorted[i]->found->entry.links;
        names = more ? names + 1 : 1;
    }
    memory_free(sorted);
}

/* ---- Quotas ---- */

static struct place *place_of(const struct task *task)
{
    return task->self ? task->self : task->place;
}

/* How far the quotas are exceeded at worst; zero or less if they are not. */
struct excess {
    const struct volume *volume;
    int64_t bytes; /* certainly */
    int64_t files;
    int64_t possible_bytes; /* in any volume, with its margin */
    bool is_unknown;        /* something is written to a volume that may_be_exceeded */
    int64_t disk_bytes;     /* of the free space */
};

static void add_step(struct excess *excess, struct volume *volume, int64_t bytes, int64_t files)
{
    int64_t over_bytes = volume->added_bytes + bytes - volume->free_bytes;
    int64_t over_files = volume->added_files + files - volume->free_files;
    if (bytes > 0 && over_bytes + volume->margin_bytes > excess->possible_bytes)
        excess->possible_bytes = over_bytes + volume->margin_bytes;
    over_bytes = bytes > 0 ? over_bytes - volume->margin_bytes : 0;
    over_files = files > 0 ? over_files : 0;
    if (!excess->volume && (over_bytes > 0 || over_files > 0))
        excess->volume = volume;
    if (excess->volume != volume)
        return;
    excess->bytes = over_bytes > excess->bytes ? over_bytes : excess->bytes;
    excess->files = over_files > excess->files ? over_files : excess->files;
}

static void add_task(struct excess *excess, struct task *task, enum order order)
{
    struct volume *volume = place_of(task)->volume;
    const struct cost *cost = &task->cost;
    int64_t freed = task->keeps_inode ? 0 : cost->freed_bytes;
    int64_t removed = task->found && task->kind != TASK_OPEN_UP && task->kind != TASK_SEAL;
    bool in_place = !cost->is_staged && (task->kind == TASK_WRITE || task->kind == TASK_ATTRIBUTES);
    task->is_renamed_over = task->role == ROLE_YIELD && order == ADD_FIRST;
    if (!volume)
        return;
    if (task->is_renamed_over)
        add_step(excess, volume, task[1].cost.peak_bytes, 1);
    excess->is_unknown |= volume->may_be_exceeded && cost->files > 0;
    /* A staged file exists beside the one that it replaces, if there is space for both. */
    bool both_fit =
        volume->added_bytes + cost->peak_bytes <= volume->free_bytes + volume->margin_bytes &&
        volume->added_files < volume->free_files;
    task->deletes_first = cost->is_staged && removed && order >= SHRINK_FIRST && !both_fit;
    if (in_place)
        add_step(excess, volume, cost->peak_bytes - freed, 0);
    if (!in_place && (!cost->is_staged || task->deletes_first)) {
        volume->added_bytes -= freed;
        volume->added_files -= removed;
        freed = removed = 0;
    }
    if (!in_place)
        add_step(excess, volume, cost->peak_bytes, cost->files);
    volume->added_bytes += cost->bytes + cost->freed_bytes - freed;
    volume->added_files += cost->files - removed;
}

/* New content is written before the old is freed. */
static int64_t find_disk_peak(const struct task *tasks, size_t count)
{
    int64_t added = 0, peak = 0;
    for (const struct task *task = tasks; task < tasks + count; task++) {
        bool frees =
            task->kind == TASK_DELETE || task->kind == TASK_REPLACE || task->kind == TASK_WRITE;
        added += (int64_t)task->cost.stored_bytes;
        peak = added > peak ? added : peak;
        added -= frees && !task->keeps_inode ? (int64_t)task->found->stored_bytes : 0;
    }
    return peak;
}

static struct excess arrange(struct deploy *d, enum order order)
{
    struct excess excess = {0};
    size_t count;
    struct task *tasks = tasks_of(d, &count);
    qsort_r(tasks, count, sizeof(*tasks), compare_ranks, &order);
    chain_hard_links(tasks, count);
    for (struct volume *volume = d->plan->volumes; volume; volume = volume->next)
        volume->added_bytes = volume->added_files = 0;
    for (size_t i = 0; i < count; i++)
        add_task(&excess, &tasks[i], order);
    if (d->is_exact)
        excess.disk_bytes = find_disk_peak(tasks, count) - d->plan->free_disk_bytes;
    return excess;
}

static int refuse(struct deploy *d, const struct excess *excess)
{
    char why[256];
    bool of_bytes = excess->bytes > 0;
    if (!excess->volume) {
        snprintf(why, sizeof(why),
                 "%s: it needs about %" PRId64 " bytes more than df shows as free for the mount",
                 strerror(ENOSPC), excess->disk_bytes);
        return deploy_fail(d, -ENOSPC, NULL, why);
    }
    snprintf(why, sizeof(why),
             "%s: the result exceeds the volume's quota of %s by %s%" PRId64
             " (raftfsctl volume %s %s %s)",
             strerror(EDQUOT), of_bytes ? "bytes" : "files",
             of_bytes && excess->volume->margin_bytes ? "at least " : "",
             of_bytes ? excess->bytes : excess->files, excess->volume->is_new ? "create" : "set",
             of_bytes ? "--quota" : "--files",
             excess->volume->is_new ? "makes it with a higher one" : "raises it");
    return deploy_fail(d, -EDQUOT, excess->volume->key, why);
}

/* The first order that is certain to fit; if there is none, the one that is most likely to. */
int deploy_choose_order(struct deploy *d)
{
    enum order best = ORDERS;
    int64_t least = INT64_MAX;
    struct excess excess = {0};
    bool lacks_disk = false;
    for (enum order order = d->atomic ? BY_NAME : ADD_FIRST; order < ORDERS && least > 0;
         order = order == BY_NAME ? TIGHTEST : order + 1) {
        excess = arrange(d, order);
        lacks_disk |= excess.disk_bytes > 0;
        if (!excess.volume && excess.disk_bytes <= 0 && excess.possible_bytes < least) {
            best = order;
            least = excess.possible_bytes;
        }
    }
    if (best == ORDERS)
        return refuse(d, &excess);
    if (least > 0)
        arrange(d, best);
    if (excess.is_unknown)
        deploy_note(d, "the volume is full, and perhaps beyond its quota; only root on a member "
                       "can tell in advance whether the result fits");
    else if (least > 0)
        deploy_note(d, "the result is within 8 KiB of the volume's quota; only root on a member "
                       "can tell in advance whether it fits");
    if (!d->atomic && best != ADD_FIRST)
        deploy_note(d,
                    lacks_disk
                        ? "the disks have no space for both the old and the new files, so deleting "
                          "comes first"
                        : "the quota has no space for both the old and the new files, so deleting "
                          "comes first, and readers may miss files meanwhile");
    return 0;
}

int deploy_order(struct deploy *d)
{
    size_t count;
    struct task *tasks = tasks_of(d, &count);
    int error = 0;
    for (size_t i = 0; error == 0 && i < count; i++)
        error = deploy_find_volume(d, place_of(&tasks[i]));
    if (error == 0 && d->is_exact)
        error = deploy_find_disk_space(d);
    d->atomic = true;
    if (error || count == 0)
        return error;
    assign_roles(tasks, count, d->is_exact);
    chain_hard_links(tasks, count);
    d->atomic = deploy_fits(d);
    error = deploy_choose_order(d);
    d->atomic = d->atomic && deploy_fits(d); /* another order may need more conditions */
    return error;
}
