/* SPDX-License-Identifier: MIT */
#include "kernel/dentries.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/memory.h"
#include "kernel/device.h"
#include "machine/fiber.h"

static struct dentry *new_dentry(struct kernel_mount *mount, struct dentry *directory,
                                 const char *name)
{
    struct dentry *dentry = memory_zalloc(sizeof(*dentry));
    list_init(&dentry->children);
    dentry->mount = mount;
    dentry->parent = directory;
    dentry->is_hashed = true;
    snprintf(dentry->name, sizeof(dentry->name), "%s", name);
    if (directory)
        list_push_back(&directory->children, &dentry->link);
    return dentry_get(dentry);
}

/*
 * Linux begins with the mode 0, and an invalidation can void the answer that brings the true one.
 * But a real daemon walks through the root first: mountpoint_look_up_special() is left out here.
 */
struct dentry *dentry_new_root(struct kernel_mount *mount)
{
    const struct fuse_entry_out entry = {.nodeid = FUSE_ROOT_ID,
                                         .attr = {.ino = FUSE_ROOT_ID, .mode = S_IFDIR | 0755}};
    struct dentry *root = new_dentry(mount, NULL, "");
    root->inode = kernel_inode_from_entry(mount, &entry, KERNEL_INODE_ANY_VERSION);
    root->inode->alias = root;
    return root;
}

struct dentry *dentry_get(struct dentry *dentry)
{
    dentry->references++;
    dentry->mount->users++;
    return dentry;
}

static bool is_unused(const struct dentry *dentry)
{
    return dentry->references == 0 && list_is_empty(&dentry->children);
}

static void evict(struct dentry *dentry)
{
    struct kernel_inode *inode = dentry->inode;
    list_remove(&dentry->link);
    if (inode && inode->alias == dentry)
        inode->alias = NULL;
    if (inode)
        kernel_inode_put(inode);
    memory_free(dentry);
}

static void evict_while_unreachable(struct dentry *dentry)
{
    while (!dentry->is_hashed && is_unused(dentry)) {
        struct dentry *parent = dentry->parent;
        evict(dentry);
        dentry = parent;
    }
}

void dentry_put(struct dentry *dentry)
{
    if (!dentry)
        return;
    struct kernel_mount *mount = dentry->mount;
    dentry->references--;
    evict_while_unreachable(dentry);
    if (--mount->users == 0)
        device_abort(mount);
}

static struct dentry *find_hashed(struct dentry *directory, const char *name)
{
    list_for_each_entry (struct dentry, child, &directory->children, link)
        if (child->is_hashed && strcmp(child->name, name) == 0)
            return child;
    return NULL;
}

struct dentry *dentry_find(struct dentry *directory, const char *name)
{
    struct dentry *dentry = find_hashed(directory, name);
    return dentry && dentry->inode ? dentry_get(dentry) : NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): the trees of schedules are shallow */
void dentry_evict_below(struct dentry *directory, uint64_t nodeid)
{
    list_for_each (link, &directory->children) {
        struct dentry *child = list_entry(link, struct dentry, link);
        dentry_evict_below(child, nodeid);
        if (is_unused(child) && (!nodeid || !child->is_hashed || child->inode->nodeid == nodeid))
            evict(child);
    }
}

void dentry_invalidate(struct dentry *dentry)
{
    dentry->is_hashed = false;
    dentry_evict_below(dentry, 0);
}

void dentry_move(struct dentry *dentry, struct dentry *directory, const char *name)
{
    struct dentry *old_parent = dentry->parent;
    list_remove(&dentry->link);
    list_push_back(&directory->children, &dentry->link);
    dentry->parent = directory;
    dentry->is_hashed = true;
    snprintf(dentry->name, sizeof(dentry->name), "%s", name);
    evict_while_unreachable(old_parent);
}

bool dentry_is_ancestor(const struct dentry *ancestor, const struct dentry *dentry)
{
    while (dentry && dentry != ancestor)
        dentry = dentry->parent;
    return dentry != NULL;
}

/* ---- Asking the daemon ---- */

/* Linux only tries the locks that moving needs. */
static int move_alias(struct dentry *alias, struct dentry *directory, const char *name)
{
    if (dentry_is_ancestor(alias, directory))
        return -ELOOP;
    if (alias->parent != directory && (rw_lock_blocks_readers(&alias->mount->rename_lock) ||
                                       rw_lock_blocks_readers(&alias->parent->inode->lock)))
        return -ESTALE;
    dentry_move(alias, directory, name);
    return 0;
}

int dentry_add(struct dentry *directory, const char *name, const struct fuse_entry_out *entry,
               uint64_t asked_version, struct dentry **out)
{
    struct kernel_inode *inode = kernel_inode_from_entry(directory->mount, entry, asked_version);
    *out = NULL;
    if (inode->alias) {
        const int status = move_alias(inode->alias, directory, name);
        if (status == 0)
            *out = dentry_get(inode->alias);
        kernel_inode_put(inode);
        if (status < 0)
            return status;
    } else {
        *out = new_dentry(directory->mount, directory, name);
        (*out)->inode = inode;
        inode->alias = kernel_inode_is_directory(inode) ? *out : NULL;
    }
    (*out)->valid_until_us = kernel_timeout_us(entry->entry_valid, entry->entry_valid_nsec);
    return 0;
}

void dentry_take_entry(struct dentry *dentry, const struct fuse_entry_out *entry,
                       uint64_t asked_version)
{
    dentry->inode->knows_acl = false;
    kernel_inode_put(kernel_inode_from_entry(dentry->mount, entry, asked_version));
    dentry->valid_until_us = kernel_timeout_us(entry->entry_valid, entry->entry_valid_nsec);
}

static int send_lookup(struct task *t, const struct dentry *directory, const char *name,
                       struct fuse_entry_out *entry)
{
    struct kernel_request *r =
        kernel_inode_request(directory->inode, FUSE_LOOKUP, name, strlen(name) + 1);
    const int status = kernel_request_call(t, r, entry, sizeof(*entry));
    return status == 0 && entry->nodeid == 0 ? -ENOENT : status;
}

/* Any error but EINTR makes the kernel drop the name. */
int dentry_revalidate(struct task *t, struct dentry *directory, const char *name, bool must_ask,
                      struct dentry **out)
{
    struct kernel_mount *mount = directory->mount;
    struct dentry *dentry = dentry_find(directory, name);
    struct fuse_entry_out entry;
    *out = dentry;
    if (!dentry || (!must_ask && dentry->valid_until_us > clock_us))
        return 0;
    const uint64_t asked_version = mount->attr_version;
    const int status = send_lookup(t, directory, name, &entry);
    if (status == 0 && entry.nodeid == dentry->inode->nodeid) {
        dentry_take_entry(dentry, &entry, asked_version);
        return 0;
    }
    if (status == 0)
        kernel_request_forget(mount, entry.nodeid, 1);
    if (status != -EINTR)
        dentry_invalidate(dentry);
    dentry_put(dentry);
    *out = NULL;
    return status == -EINTR ? status : 0;
}

int dentry_ask(struct task *t, struct dentry *directory, const char *name, struct dentry **out)
{
    struct dentry *placeholder = new_dentry(directory->mount, directory, name);
    const uint64_t asked_version = directory->mount->attr_version;
    struct fuse_entry_out entry;
    int status = send_lookup(t, directory, name, &entry);
    placeholder->is_hashed = false;
    if (placeholder->references > 1)
        fiber_wake(placeholder);
    dentry_put(placeholder);
    *out = NULL;
    if (status == 0)
        status = dentry_add(directory, name, &entry, asked_version, out);
    directory->inode->advises_plus |= status == 0;
    return status;
}

bool dentry_await_lookup(struct dentry *directory, const char *name)
{
    struct dentry *placeholder = find_hashed(directory, name);
    if (!placeholder || placeholder->inode)
        return false;
    dentry_get(placeholder);
    while (placeholder->is_hashed)
        fiber_wait(placeholder, NEVER);
    dentry_put(placeholder);
    return true;
}

int dentry_look_up(struct task *t, struct dentry *directory, const char *name, bool must_ask,
                   struct dentry **out)
{
    *out = NULL;
    if (directory->inode->is_removed)
        return -ENOENT;
    while (find_hashed(directory, name)) {
        if (dentry_await_lookup(directory, name))
            continue;
        const int status = dentry_revalidate(t, directory, name, must_ask, out);
        if (status < 0 || *out)
            return status;
    }
    return dentry_ask(t, directory, name, out);
}
