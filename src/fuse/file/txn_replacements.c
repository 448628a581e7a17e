/* SPDX-License-Identifier: MIT */
#include "fuse/file/txn_replacements.h"

#include <string.h>

#include "base/array_items.h"
#include "fuse/file/handle.h"

struct replacement {
    uint64_t ino;
    uint64_t index;
};

void txn_replacements_watch(struct mount *m, struct txn_replacements_watch *watch)
{
    watch->applied_index = store_applied_index(m->store);
    watch->tree_replacements = m->files->tree_replacements;
    pthread_mutex_lock(&m->files->open_lock);
    list_push_back(&m->files->replacements.watches, &watch->link);
    pthread_mutex_unlock(&m->files->open_lock);
}

void txn_replacements_note(struct mount *m, uint64_t ino, uint64_t index)
{
    struct replacements *all = &m->files->replacements;
    if (!list_is_empty(&all->watches))
        *array_add(struct replacement, &all->noted) = (struct replacement){ino, index};
}

static bool was_replaced(struct mount *m, uint64_t ino, uint64_t index)
{
    bool is_noted = false;
    pthread_mutex_lock(&m->files->open_lock);
    array_for_each (const struct replacement, noted, &m->files->replacements.noted)
        is_noted |= noted->ino == ino && noted->index == index;
    pthread_mutex_unlock(&m->files->open_lock);
    return is_noted;
}

/* Another thread that is half way through the old value would get a mixture. */
static bool is_earlier_view(const struct view *view, const struct process *writer, uint64_t index)
{
    const bool is_older = view->version < index || view->version & PINS_PRIVATE_VERSION;
    return is_older && writer->thread && view->reader.thread == writer->thread;
}

static bool is_replaced(const struct view *view, struct process *writer, const void *ctx)
{
    const uint64_t index = *(const uint64_t *)ctx;
    const struct handle *handle = map_entry(view, struct handle, view);
    return is_earlier_view(view, writer, index) &&
           was_replaced(handle->mount, handle->inode->link.key, index);
}

static void doubt_views(struct mount *m, const struct process *writer, uint64_t index)
{
    list_for_each_entry (struct handle, h, &m->files->handles, of_mount)
        if (h->view.active && is_earlier_view(&h->view, writer, index))
            pins_doubt(&m->files->pins, &h->view);
}

/* Those that came before all transactions in flight. */
static void forget_old(struct replacements *all)
{
    const struct txn_replacements_watch *oldest =
        list_entry(list_first(&all->watches), struct txn_replacements_watch, link);
    if (!oldest) {
        array_free(&all->noted);
        return;
    }
    size_t old_bytes = 0;
    array_for_each (const struct replacement, noted, &all->noted) {
        if (noted->index > oldest->applied_index)
            break;
        old_bytes += sizeof(*noted);
    }
    all->noted.bytes -= old_bytes;
    if (old_bytes)
        memmove(all->noted.data, all->noted.data + old_bytes, all->noted.bytes);
}

void txn_replacements_end_watch(struct mount *m, struct txn_replacements_watch *watch,
                                uint64_t index, pid_t thread)
{
    struct process writer = {.thread = thread, .id = -1}; /* its other threads do not matter */
    if (!list_is_linked(&watch->link))
        return;
    if (index)
        pins_drop_some_of(&m->files->pins, &writer, is_replaced, &index);
    if (index && watch->tree_replacements != m->files->tree_replacements)
        doubt_views(m, &writer, index);
    pthread_mutex_lock(&m->files->open_lock);
    list_remove(&watch->link);
    forget_old(&m->files->replacements);
    pthread_mutex_unlock(&m->files->open_lock);
}
