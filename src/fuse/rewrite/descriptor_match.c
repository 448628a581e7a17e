/* SPDX-License-Identifier: MIT */
#include "fuse/rewrite/descriptor_match.h"

#include <fcntl.h>

#include "base/memory.h"

static bool is_file(const void *handle, struct file_id file)
{
    return descriptor_match_is_file(handle, file);
}

struct process_table *descriptor_match_table(const struct shared_handle *handle)
{
    return process_table_new((struct file_filter){is_file, handle});
}

enum answer descriptor_match_is_mapped(struct process_table *t, const struct shared_handle *handle,
                                       pid_t process)
{
    const struct maps *maps = process_table_maps(t, process);
    for (int i = 0; i < maps->count; i++)
        if (descriptor_match_is_file(handle, maps->items[i].file))
            return ANSWER_YES;
    return maps->is_known ? ANSWER_NO : ANSWER_UNKNOWN;
}

bool descriptor_match_is_possible(const struct shared_handle *handle, const struct descriptor *d)
{
    return descriptor_match_is_file(handle, d->file) &&
           ((d->flags ^ handle->flags) & (O_ACCMODE | O_APPEND)) == 0;
}

/* Whether an opener has descriptor k of `own` too. Unknown if it shows none like it. */
static enum answer is_shared_with(struct process_table *t, const struct shared_handle *handle,
                                  const struct descriptors *own, int k, pid_t opener)
{
    if (opener && opener == process_table_id(t, own->thread))
        return ANSWER_YES;
    const struct descriptors *other = process_table_descriptors(t, opener, DESCRIPTORS_ALL);
    for (int i = 0, at; i < other->count; i++)
        if (descriptor_match_is_possible(handle, &other->items[i]))
            return process_table_shares(own, k, other, &at);
    return ANSWER_UNKNOWN;
}

/* The opener gets its descriptor some time after the reply. Until then nobody has one. */
static bool is_being_opened(struct process_table *t, const struct shared_handle *handle)
{
    const struct descriptors *all = process_table_descriptors(t, handle->opener, DESCRIPTORS_ALL);
    for (int i = 0; i < all->count; i++)
        if (descriptor_match_is_possible(handle, &all->items[i]))
            return false;
    return handle->is_kept && all->extent == DESCRIPTORS_COMPLETE;
}

/* Marks the lookalike that accounts for the descriptor, if there is one. */
static bool is_handles(struct process_table *t, const struct shared_handle *handle,
                       const struct descriptors *own, int k, bool *used)
{
    const enum answer with_opener = is_shared_with(t, handle, own, k, handle->opener);
    const bool doubts = with_opener == ANSWER_UNKNOWN && is_being_opened(t, handle);
    for (size_t i = 0; i < handle->lookalike_count; i++) {
        const struct lookalike *other = &handle->lookalikes[i];
        if (used[i] || (with_opener == ANSWER_YES &&
                        process_table_descends(t, other->opener, handle->opener) == ANSWER_YES))
            continue;
        const enum answer with_other = is_shared_with(t, handle, own, k, other->opener);
        used[i] = with_other == ANSWER_YES || (doubts && with_other == ANSWER_UNKNOWN) ||
                  (other->is_callers && with_opener != ANSWER_YES);
        if (used[i])
            return false;
    }
    return with_opener != ANSWER_NO;
}

enum answer descriptor_match_find(struct process_table *t, const struct shared_handle *handle,
                                  pid_t thread, enum descriptors_range range)
{
    const struct descriptors *own = process_table_descriptors(t, thread, range);
    bool found = false;
    bool *used = memory_zalloc(handle->lookalike_count + 1);
    for (int k = 0; !found && k < own->count; k++)
        found = descriptor_match_is_possible(handle, &own->items[k]) &&
                (handle->lookalike_count == 0 ||
                 (!process_table_is_duplicate(own, k) && is_handles(t, handle, own, k, used)));
    memory_free(used);
    return found ? ANSWER_YES : own->extent == DESCRIPTORS_COMPLETE ? ANSWER_NO : ANSWER_UNKNOWN;
}

/* ---- After a close ---- */

enum { MOST_LOOKALIKES = 8 }; /* that a close(2) compares, or it would cost what is open */

/* Descriptors of which no two came from one open(2). */
struct distinct {
    size_t count;
    struct {
        const struct descriptors *list;
        int at;
    } items[MOST_LOOKALIKES + 1];
};

static void add_distinct(struct distinct *found, const struct shared_handle *handle,
                         const struct descriptors *list)
{
    for (int k = 0; k < list->count && found->count <= handle->lookalike_count; k++) {
        bool is_new = ((list->items[k].flags ^ handle->flags) & O_ACCMODE) == 0;
        for (size_t i = 0; is_new && i < found->count; i++)
            is_new = process_table_differs(list, k, found->items[i].list, found->items[i].at);
        if (is_new)
            found->items[found->count++] = (typeof(found->items[0])){list, k};
    }
}

/* A child closes its own copy, unless clone(2) has given it the opener's descriptor table. */
static bool is_openers_untouched(struct process_table *t, const struct shared_handle *handle,
                                 pid_t thread)
{
    return handle->is_kept && process_table_lives(t, handle->opener) &&
           (process_table_fact(t, thread, FACT_PHASE) == PROCESS_EXECUTES ||
            process_source_are_apart(thread, handle->opener));
}

/* If there are more open files than lookalikes, one is the handle's. */
enum answer descriptor_match_remains(struct process_table *t, const struct shared_handle *handle,
                                     pid_t thread)
{
    if (is_openers_untouched(t, handle, thread))
        return ANSWER_YES;
    if (handle->lookalike_count > MOST_LOOKALIKES)
        return ANSWER_UNKNOWN;
    const struct descriptors *own = process_table_descriptors(t, thread, DESCRIPTORS_ENDS);
    const struct descriptors *openers =
        process_table_id(t, thread) == handle->opener
            ? own
            : process_table_descriptors(t, handle->opener, DESCRIPTORS_ENDS);
    struct distinct found = {0};
    add_distinct(&found, handle, openers);
    add_distinct(&found, handle, own);
    for (size_t i = 0; i < handle->lookalike_count && found.count <= handle->lookalike_count; i++)
        add_distinct(&found, handle,
                     process_table_descriptors(t, handle->lookalikes[i].opener, DESCRIPTORS_ENDS));
    if (found.count > handle->lookalike_count)
        return ANSWER_YES;
    const bool is_last = handle->lookalike_count == 0 && own->extent == DESCRIPTORS_COMPLETE &&
                         openers->extent != DESCRIPTORS_PARTIAL;
    return is_last ? ANSWER_NO : ANSWER_UNKNOWN;
}
