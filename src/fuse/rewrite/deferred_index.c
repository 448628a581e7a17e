/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/deferred_index.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/number.h"
#include "fuse/rewrite/deferred_change.h"
#include "fuse/rewrite/layer.h"

void deferred_index_init(struct deferred_index *index)
{
    map_init(&index->openers.by_id);
    list_init(&index->openers.all);
    map_init(&index->closers.by_id);
    list_init(&index->closers.all);
    list_init(&index->before_unlocks);
}

void deferred_index_close(struct deferred_index *index)
{
    map_close(&index->openers.by_id);
    map_close(&index->closers.by_id);
}

static struct deferred_group *find(const struct deferred_groups *groups, pid_t id)
{
    return map_entry(map_find(&groups->by_id, (uint64_t)id), struct deferred_group, link);
}

static void join(struct deferred_groups *groups, pid_t id, struct deferred_member *member)
{
    struct deferred_group *group = find(groups, id);
    if (!group) {
        group = memory_zalloc(sizeof(*group));
        list_init(&group->members);
        map_insert(&groups->by_id, (uint64_t)id, &group->link);
        list_push_back(&groups->all, &group->of_groups);
    }
    group->highest_stamp = max_of(group->highest_stamp, member->stamp);
    list_push_back(&group->members, &member->of_group);
    member->group = group;
}

static void leave(struct deferred_groups *groups, struct deferred_member *member)
{
    struct deferred_group *group = member->group;
    list_unlink(&member->of_group);
    member->group = NULL;
    if (!group || !list_is_empty(&group->members))
        return;
    map_remove(&groups->by_id, &group->link);
    list_remove(&group->of_groups);
    memory_free(group);
}

void deferred_index_add(struct deferred *d)
{
    struct handle *handle = d->handle;
    d->opened = (struct deferred_member){.stamp = handle->id.key, .handle = handle};
    join(&handle->mount->rewrites->deferred_index.openers, handle_opener(handle), &d->opened);
}

void deferred_index_remove(struct deferred *d)
{
    struct deferred_index *index = &d->handle->mount->rewrites->deferred_index;
    leave(&index->openers, &d->opened);
    leave(&index->closers, &d->closed);
    list_unlink(&d->before_unlocks);
}

void deferred_index_note_close(struct handle *handle, pid_t thread)
{
    struct deferred_groups *closers = &handle->mount->rewrites->deferred_index.closers;
    struct deferred_member *closed = &handle->rewrite.deferred->closed;
    leave(closers, closed);
    *closed = (struct deferred_member){.stamp = clock_boot_us(), .handle = handle};
    join(closers, thread, closed);
}

const struct deferred_group *deferred_index_find(const struct deferred_groups *groups, pid_t id)
{
    return find(groups, id);
}

const struct handle *deferred_index_example(const struct deferred_group *group)
{
    return list_entry(list_first(&group->members), struct deferred_member, of_group)->handle;
}

void deferred_index_mark(struct deferred *d)
{
    if (!list_is_linked(&d->before_unlocks))
        list_push_back(&d->handle->mount->rewrites->deferred_index.before_unlocks,
                       &d->before_unlocks);
}

void deferred_index_mark_group(const struct deferred_group *group, uint64_t first, uint64_t last)
{
    list_for_each_entry (struct deferred_member, member, &group->members, of_group)
        if (member->stamp >= first && member->stamp <= last)
            deferred_index_mark(member->handle->rewrite.deferred);
}
