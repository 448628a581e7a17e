/* SPDX-License-Identifier: MIT */
#include "fuse/continuity/handle_handover.h"

#include <assert.h>

#include "fuse/cache/permission_revocation.h"
#include "fuse/fence/fence.h"
#include "fuse/file/handle.h"
#include "fuse/lock/held_locks.h"
#include "fuse/pages/mappings.h"
#include "fuse/pages/unseen_stores.h"
#include "fuse/rewrite/rewrite.h"

static void save_handle(const struct handle *handle, struct handover *h)
{
    struct handover_handle record = {.handle = handle->id.key,
                                     .nodeid = handle->nodeid,
                                     .ino = handle->inode->link.key,
                                     .flags = (uint32_t)handle->flags,
                                     .opener = (uint32_t)handle->opener,
                                     .opener_user = (uid_t)(handle->opener_user + 1),
                                     .opening_process = (uint32_t)handle->opening_process,
                                     .admitted_version = handle->opened_version,
                                     .flushed = handle->flushed,
                                     .cache = handle->cache_number,
                                     .writeback_errno = (uint64_t)-handle->writeback_error,
                                     .has_unreported_error = handle->inode->has_unreported_error,
                                     .copied = ops_has_copied(&handle->ops)};
    held_locks_save_handle(handle, &record);
    fence_save_handle(handle, &record);
    unseen_stores_save_handle(handle, &record);
    revocation_save_handle(handle, &record);
    handover_add(h, HANDOVER_HANDLE, record);
    if (handle->view.active)
        pins_save_view(&handle->view, handle->id.key, handle_ino(handle), h);
}

static void save_inode(const struct inode *inode, struct handover *h)
{
    struct handover_inode record = {.ino = inode->link.key,
                                    .named_index = inode->named_index,
                                    .is_tmpfile = inode->is_tmpfile,
                                    .orphan = inode->orphan,
                                    .paged = inode->paged,
                                    .counted = inode->counted,
                                    .shared_memory = inode->shared_memory,
                                    .changed_version = inode->changed_version,
                                    .remote_version = inode->remote_version,
                                    .write_error = inode->write_error};
    assert(inode->opens > 0); /* other references are of running requests and commands */
    rewrite_save_inode(inode, &record);
    mappings_save_inode(inode, &record);
    handover_add(h, HANDOVER_INODE, record);
}

void handle_save_all(struct mount *m, struct handover *h)
{
    list_for_each_entry (const struct handle, handle, &m->files->handles, of_mount)
        save_handle(handle, h);
    map_for_each (link, &m->files->inodes)
        save_inode(map_entry(link, struct inode, link), h);
    inode_save_aliases(m, h);
}

static void restore_handle(struct mount *m, const struct handover_handle *record, bool has_losses)
{
    const bool is_held_twice = nodeid_is_in_snapshot(record->ino) && !inode_find(m, record->ino);
    struct handle *handle =
        handle_add(m, record->handle, record->nodeid, record->ino, (int)record->flags);
    if (is_held_twice) /* the browser has restored its own count */
        browser_release(m->browser, nodeid_snapshot(record->ino));
    handle->opener = (pid_t)record->opener;
    handle->opener_user = (uid_t)record->opener_user - 1;
    handle->opening_process = (pid_t)record->opening_process;
    if (!handle->opening_process && handle_writes(handle))
        handle->opening_process = process_id(handle->opener);
    handle->opened_version = record->admitted_version;
    handle->opened = true;
    handle->flushed = record->flushed;
    handle->writeback_error = -(int)record->writeback_errno;
    if (record->has_unreported_error)
        handle->inode->has_unreported_error = true;
    handle->inode->last_paged_handle = UINT64_MAX; /* unknown */
    handle->cache_number = (uint8_t)record->cache;
    if (!record->lost && record->nodeid == record->ino)
        inode_set_cache(handle->inode, handle->cache_number);
    ops_set_copied(&handle->ops, record->copied);
    held_locks_restore_handle(handle, record);
    fence_restore_handle(handle, record, has_losses);
    rewrite_restore_handle(handle, record);
    unseen_stores_restore_handle(handle, record);
    revocation_restore_handle(handle, record);
}

static void restore_inode(struct mount *m, const struct handover_inode *record)
{
    struct inode *inode = inode_find(m, record->ino);
    assert(inode); /* its handles are restored first */
    inode->named_index = record->named_index;
    inode->is_tmpfile = record->is_tmpfile;
    inode->orphan = record->orphan;
    inode->paged = record->paged;
    if (record->paged)
        list_push_back(&m->files->newly_paged, &inode->of_paged);
    inode->counted = record->counted;
    m->files->paged_inodes += inode->counted;
    inode->shared_memory = record->shared_memory;
    inode->changed_version = record->changed_version;
    inode->remote_version = record->remote_version;
    inode->write_error = (int)record->write_error;
    rewrite_restore_inode(inode, record);
    mappings_restore_inode(inode, record);
}

void handle_restore_all(struct mount *m, const struct handover *h)
{
    struct handover_handle handle;
    struct handover_view view;
    struct handover_inode inode;
    bool has_losses = false;
    handover_for_each (cursor, h, HANDOVER_HANDLE, handle)
        has_losses |= handle.lost != 0;
    handover_for_each (cursor, h, HANDOVER_HANDLE, handle)
        restore_handle(m, &handle, has_losses);
    handover_for_each (cursor, h, HANDOVER_VIEW, view)
        pins_restore_view(&m->files->pins, &handle_find(m, view.handle)->view, &view, cursor.data,
                          cursor.data_bytes);
    handover_for_each (cursor, h, HANDOVER_INODE, inode)
        restore_inode(m, &inode);
    inode_restore_aliases(m, h);
}
