/* SPDX-License-Identifier: MIT */
#include "fuse/file/descriptor_match.h"

#include <fcntl.h>

#include "base/memory.h"
#include "fuse/caller/maps.h"
#include "fuse/caller/process.h"

static bool is_file(const void *handle, struct file_id file)
{
    return descriptor_match_is_file(handle, file);
}

bool descriptor_match_is_mapped(const struct shared_handle *handle, pid_t process)
{
    struct maps maps = maps_find(process, (struct file_filter){is_file, handle});
    const bool found = maps.count > 0;
    maps_free(&maps);
    return found;
}

bool descriptor_match_is_possible(const struct shared_handle *handle, const struct descriptor *d)
{
    return descriptor_match_is_file(handle, d->file) &&
           ((d->flags ^ handle->flags) & (O_ACCMODE | O_APPEND)) == 0 &&
           (!handle->at_start || d->position == 0);
}

static struct descriptors find_candidates(const struct shared_handle *handle, pid_t thread,
                                          enum descriptors_range range)
{
    struct descriptors list =
        descriptors_find(thread, range, (struct file_filter){is_file, handle});
    const int all = list.count;
    list.count = 0;
    for (int i = 0; i < all; i++)
        if (descriptor_match_is_possible(handle, &list.items[i]))
            list.items[list.count++] = list.items[i];
    return list;
}

/* Whether the process has descriptor k of `own` too. Unknown if it shows no candidate at all. */
static enum sameness is_shared_with(const struct shared_handle *handle,
                                    const struct descriptors *own, int k, pid_t process)
{
    if (process && process == process_id(own->thread))
        return SAMENESS_SAME;
    struct descriptors other = find_candidates(handle, process, DESCRIPTORS_ALL);
    enum sameness best = other.count ? SAMENESS_DIFFERENT : SAMENESS_UNKNOWN;
    for (int i = 0; i < other.count && best != SAMENESS_SAME; i++) {
        enum sameness sameness = descriptors_compare(own, k, &other, i);
        best = sameness == SAMENESS_DIFFERENT ? best : sameness;
    }
    descriptors_free(&other);
    return best;
}

static bool is_duplicate(const struct descriptors *own, int k)
{
    for (int i = 0; i < k; i++)
        if (descriptors_compare(own, i, own, k) == SAMENESS_SAME)
            return true;
    return false;
}

/* Marks the lookalike that accounts for the descriptor, if there is one. */
static bool is_handles(const struct shared_handle *handle, const struct descriptors *own, int k,
                       bool *used)
{
    const enum sameness with_opener = is_shared_with(handle, own, k, handle->opener);
    for (size_t i = 0; i < handle->lookalike_count; i++) {
        const struct lookalike *other = &handle->lookalikes[i];
        if (used[i] ||
            (with_opener == SAMENESS_SAME && process_descends_from(other->opener, handle->opener)))
            continue;
        const enum sameness with_other = is_shared_with(handle, own, k, other->opener);
        used[i] = with_other == SAMENESS_SAME ||
                  (handle->doubts && with_other == SAMENESS_UNKNOWN) ||
                  (other->is_callers && with_opener != SAMENESS_SAME);
        if (used[i])
            return false;
    }
    return with_opener != SAMENESS_DIFFERENT;
}

bool descriptor_match_find(const struct shared_handle *handle, pid_t thread,
                           enum descriptors_range range, enum descriptors_extent *extent)
{
    struct descriptors own = find_candidates(handle, thread, range);
    bool found = own.count > 0 && handle->lookalike_count == 0;
    bool *used = memory_zalloc(handle->lookalike_count + 1);
    for (int k = 0; !found && k < own.count; k++)
        found = !is_duplicate(&own, k) && is_handles(handle, &own, k, used);
    memory_free(used);
    *extent = own.extent;
    descriptors_free(&own);
    return found;
}
