/* SPDX-License-Identifier: MIT */
#include "fuse/file/entry_replies.h"

#include <linux/fuse.h>
#include <string.h>

#include "fuse/cache/entry_timeouts.h"
#include "fuse/cache/moved_directories.h"
#include "fuse/cache/permission_recheck.h"
#include "fuse/continuity/epoch.h"
#include "fuse/file/inode.h"
#include "fuse/file/kept.h"
#include "fuse/keeper/ledger_updates.h"
#include "fuse/nodeid.h"
#include "fuse/pages/size_refresh.h"

static bool note(struct mount *m, uint64_t dir, const char *name, uint64_t nodeid,
                 const struct store_attr *attr, bool unless_leaving)
{
    if (nodeid_is_in_snapshot(nodeid)) {
        ledger_updates_note_snapshot(m, nodeid_snapshot(nodeid), 1);
        return true;
    }
    if (S_ISDIR(attr->mode) && !name_is_dots(name))
        moved_directories_note(m, nodeid, dir);
    if (!notify_told(m, dir, name, nodeid, S_ISDIR(attr->mode), unless_leaving))
        return false;
    recheck_note_entry(m, nodeid, attr);
    size_refresh_note_entry(m, nodeid, attr);
    kept_named(m, nodeid_ino(nodeid));
    return true;
}

static bool try_reply(struct request *r, const struct store_attr *attr, bool unless_leaving)
{
    struct mount *m = r->mount;
    struct fuse_entry_param entry;
    attr_to_entry(attr, nodeid_tree(r->nodeid), &entry);
    if (!note(m, r->nodeid, r->name, entry.ino, attr, unless_leaving))
        return false;
    entry.entry_timeout = notify_entry_timeout(r, r->name, entry.ino, attr->mode);
    if (request_reply_entry(r, &entry) && nodeid_is_in_snapshot(entry.ino))
        browser_add_lookups(m->browser, nodeid_snapshot(entry.ino), 1);
    return true;
}

void entry_reply(struct request *r, const struct store_attr *attr)
{
    try_reply(r, attr, false);
}

void entry_reply_lookup(struct request *r)
{
    if (!try_reply(r, &r->result.attr, true))
        request_delay(r);
}

/* The references to an alias are not counted. */
void entry_reply_again(struct request *r)
{
    const struct store_attr *attr = &r->result.attr;
    struct fuse_entry_param entry;
    if (r->status < 0) {
        request_reply(r, r->status);
        return;
    }
    attr_to_entry(attr, 0, &entry);
    entry.ino = r->nodeid;
    if (r->nodeid == attr->ino)
        note(r->mount, r->nodeid, ".", r->nodeid, attr, false);
    request_reply_entry(r, &entry);
}

bool entry_reply_create(struct request *r, const struct store_attr *attr)
{
    note(r->mount, r->nodeid, r->name, attr->ino, attr, false);
    return request_reply_create(r, attr);
}

void entry_note_listing(const struct request *r, char *entries, size_t bytes)
{
    char name[NAME_MAX + 1];
    for (const char *end = entries + bytes; entries < end;) {
        struct fuse_direntplus *entry = (void *)entries;
        memcpy(name, entry->dirent.name, entry->dirent.namelen);
        name[entry->dirent.namelen] = '\0';
        const struct fuse_attr *given = &entry->entry_out.attr;
        const struct store_attr attr = {
            .mode = given->mode, .uid = given->uid, .gid = given->gid, .size_bytes = given->size};
        struct fuse_entry_out *out = &entry->entry_out;
        entries += FUSE_DIRENTPLUS_SIZE(entry);
        if (!note(r->mount, r->nodeid, name, out->nodeid, &attr, true)) {
            out->nodeid = 0; /* the kernel lists the name, and takes no reference */
            continue;
        }
        const double timeout_s = notify_entry_timeout(r, name, out->nodeid, attr.mode);
        out->nodeid = epoch_kernel_id(r->mount, out->nodeid);
        if (!epoch_has_cache_number(r->mount->epoch, out->nodeid)) {
            out->entry_valid = (uint64_t)timeout_s;
            out->entry_valid_nsec = (uint32_t)((timeout_s - (double)out->entry_valid) * 1e9);
        }
    }
}

void entry_forget(struct mount *m, uint64_t nodeid, uint64_t lookups)
{
    if (nodeid_is_in_snapshot(nodeid)) {
        browser_add_lookups(m->browser, nodeid_snapshot(nodeid), -(int64_t)lookups);
        ledger_updates_note_snapshot(m, nodeid_snapshot(nodeid), 0);
        return;
    }
    inode_remove_alias(m, nodeid); /* an alias was told once, by CREATE */
    notify_forgotten(m, nodeid, lookups);
    kept_unused(m, nodeid_ino(nodeid));
}
