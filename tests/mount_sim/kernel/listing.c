/* SPDX-License-Identifier: MIT */
/*
 * listing.c - getdents(2).
 *
 * Each call asks for one page, under the directory's shared lock, and drops what the caller has no
 * room for. It asks by READDIRPLUS at the start, and after a lookup in the directory. The kernel
 * takes all names of such an answer, also those that it drops.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>

#include "kernel/open_files.h"
#include "kernel/signals.h"
#include "schedule/outcome.h"

static void take_name(struct dentry *directory, const char *name,
                      const struct fuse_entry_out *entry, uint64_t asked_version)
{
    if (entry->nodeid == 0 || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return;
    while (dentry_await_lookup(directory, name))
        continue;
    struct dentry *dentry = dentry_find(directory, name);
    if (dentry && dentry->inode->nodeid == entry->nodeid) {
        dentry_take_entry(dentry, entry, asked_version);
        dentry_put(dentry);
        return;
    }
    if (dentry)
        dentry_invalidate(dentry);
    dentry_put(dentry);
    (void)dentry_add(directory, name, entry, asked_version, &dentry);
    dentry_put(dentry);
}

static int list_page(struct task *t, struct open_file *file, struct listed_name *out, int most)
{
    struct kernel_inode *inode = file->inode;
    const bool is_plus = inode->advises_plus || file->position == 0;
    const size_t entry_bytes = is_plus ? sizeof(struct fuse_entry_out) : 0;
    const uint64_t asked_version = inode->mount->attr_version;
    const struct fuse_read_in in = {.fh = file->handle,
                                    .offset = (uint64_t)file->position,
                                    .size = KERNEL_PAGE_BYTES,
                                    .flags = (uint32_t)file->flags};
    alignas(uint64_t) char page[KERNEL_PAGE_BYTES];
    int count = 0;
    inode->advises_plus = false;
    inode->stale |= STATX_ATIME;
    struct kernel_request *r =
        kernel_inode_request(inode, is_plus ? FUSE_READDIRPLUS : FUSE_READDIR, &in, sizeof(in));
    const int bytes = kernel_request_call_for_data(t, r, page, sizeof(page));
    for (size_t at = 0; bytes > 0 && at < (size_t)bytes;) {
        const struct fuse_dirent *dirent = (const void *)(page + at + entry_bytes);
        const size_t next = at + entry_bytes + FUSE_DIRENT_SIZE(dirent);
        if (next > (size_t)bytes || dirent->namelen == 0 || dirent->namelen >= KERNEL_NAME_BYTES)
            fail("a listing is malformed");
        struct listed_name listed = {.ino = dirent->ino, .type = (unsigned char)dirent->type};
        memcpy(listed.name, dirent->name, dirent->namelen);
        if (count < most) {
            out[count++] = listed;
            file->position = (off_t)dirent->off;
        }
        if (is_plus)
            take_name(file->dentry, listed.name, (const void *)(page + at), asked_version);
        at = next;
    }
    return bytes < 0 ? bytes : count;
}

int sys_getdents(struct task *t, int fd, struct listed_name *out, int most)
{
    struct open_file *file = open_file_get(t, fd);
    if (!file)
        return -EBADF;
    int result = -ENOTDIR;
    signals_enter(t, SYS_getdents64, fd, 0, 0);
    if (kernel_inode_is_directory(file->inode)) {
        rw_lock_write(&file->position_lock);
        rw_lock_read(&file->inode->lock);
        result = file->inode->is_removed ? -ENOENT : list_page(t, file, out, most);
        rw_lock_release(&file->inode->lock);
        rw_lock_release(&file->position_lock);
    }
    open_file_put(file);
    return signals_leave(t, result);
}
