/* SPDX-License-Identifier: MIT */
#include "fuse/lock/heirs.h"

#include "fuse/caller/process.h"
#include "fuse/file/handle.h"
#include "fuse/file/holder.h"
#include "fuse/file/sharing.h"

struct candidate {
    uint64_t id;
    struct shared_handle handle;
    bool has_heir;
};

static bool is_holder(const struct heirs *heirs, pid_t process)
{
    const pid_t *holders = (const void *)heirs->holders.data;
    for (size_t i = 0; i < heirs->holders.bytes / sizeof(*holders); i++)
        if (holders[i] == process)
            return true;
    return false;
}

static void list_holders(struct heirs *heirs, struct mount *m, bool in_doubt)
{
    list_for_each_entry (const struct handle, h, &m->files.handles, of_mount) {
        const pid_t opener = handle_opener(h);
        if ((h->lost || (in_doubt && h->doubted)) && !is_holder(heirs, opener))
            array_append(&heirs->holders, &opener, sizeof(opener));
    }
}

/* A holder that has opened the file itself is judged by that handle. */
void heirs_add(struct heirs *heirs, struct handle *handle, bool in_doubt)
{
    if (heirs->holders.bytes == 0)
        list_holders(heirs, handle->mount, in_doubt);
    list_for_each_entry (const struct handle, h, &handle->inode->handles, of_inode)
        if ((h->flags & O_ACCMODE) == O_RDWR && is_holder(heirs, handle_opener(h)))
            return;
    struct candidate c = {.id = handle->id.key, .handle = holder_describe(handle)};
    c.handle.opener = handle_opener(handle);
    array_append(&heirs->handles, &c, sizeof(c));
}

/* Mappings are read last, since munmap(2) may block that until the inquiry is abandoned. */
static bool is_heir(pid_t holder, const struct shared_handle *handle)
{
    return process_descends_from(holder, process_id(handle->opener)) &&
           sharing_is_mapped(handle, holder);
}

bool heirs_find(struct heirs *heirs)
{
    const pid_t *holders = (const void *)heirs->holders.data;
    struct candidate *all = (void *)heirs->handles.data;
    bool any = false;
    for (size_t i = 0; i < heirs->handles.bytes / sizeof(*all); i++) {
        for (size_t k = 0; !all[i].has_heir && k < heirs->holders.bytes / sizeof(*holders); k++)
            all[i].has_heir = is_heir(holders[k], &all[i].handle);
        any = any || all[i].has_heir;
    }
    return any;
}

void heirs_fence(const struct heirs *heirs, struct mount *m)
{
    const struct candidate *all = (const void *)heirs->handles.data;
    for (size_t i = 0; i < heirs->handles.bytes / sizeof(*all); i++) {
        struct handle *h = all[i].has_heir ? handle_find(m, all[i].id) : NULL;
        if (h) {
            h->fenced = true;
            handle_record(h);
        }
    }
}

void heirs_free(struct heirs *heirs)
{
    array_free(&heirs->holders);
    array_free(&heirs->handles);
}
