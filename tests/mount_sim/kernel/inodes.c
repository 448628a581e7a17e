/* SPDX-License-Identifier: MIT */
#include "kernel/inodes.h"

#include <errno.h>
#include <unistd.h>

#include "base/memory.h"
#include "machine/clock.h"
#include "schedule/outcome.h"

enum { OWNER_SHIFT = 6, GROUP_SHIFT = 3 };

struct kernel_inode *kernel_inode_find(struct kernel_mount *mount, uint64_t nodeid)
{
    list_for_each_entry (struct kernel_inode, inode, &mount->inodes, link)
        if (inode->nodeid == nodeid)
            return inode;
    return NULL;
}

struct kernel_inode *kernel_inode_from_entry(struct kernel_mount *mount,
                                             const struct fuse_entry_out *entry,
                                             uint64_t asked_version)
{
    const struct fuse_attr_out out = {.attr_valid = entry->attr_valid,
                                      .attr_valid_nsec = entry->attr_valid_nsec,
                                      .attr = entry->attr};
    struct kernel_inode *inode = kernel_inode_find(mount, entry->nodeid);
    if (!inode) {
        inode = memory_zalloc(sizeof(*inode));
        *inode = (struct kernel_inode){.mount = mount, .nodeid = entry->nodeid, .attr = out.attr};
        list_push_back(&mount->inodes, &inode->link);
    }
    inode->lookups++;
    kernel_inode_take_attr(inode, &out, asked_version);
    return kernel_inode_get(inode);
}

struct kernel_inode *kernel_inode_get(struct kernel_inode *inode)
{
    inode->references++;
    return inode;
}

void kernel_inode_put(struct kernel_inode *inode)
{
    if (--inode->references > 0)
        return;
    kernel_request_forget(inode->mount, inode->nodeid, inode->lookups);
    list_remove(&inode->link);
    memory_free(inode->target);
    memory_free(inode);
}

struct kernel_request *kernel_inode_request(const struct kernel_inode *inode, uint32_t opcode,
                                            const void *arguments, size_t bytes)
{
    struct kernel_request *r = kernel_request_new(inode->mount, opcode, inode->nodeid);
    if (bytes > 0)
        kernel_request_add(r, arguments, bytes);
    return r;
}

/* ---- Attributes ---- */

uint64_t kernel_timeout_us(uint64_t seconds, uint32_t nanoseconds)
{
    return seconds || nanoseconds ? clock_us + seconds * SECOND + nanoseconds / 1000 : 0;
}

void kernel_inode_take_attr(struct kernel_inode *inode, const struct fuse_attr_out *out,
                            uint64_t asked_version)
{
    if ((out->attr.mode ^ inode->attr.mode) & S_IFMT)
        fail("an inode has changed its type");
    if (inode->attr_version > asked_version || inode->is_truncating)
        return;
    inode->attr = out->attr;
    inode->attr_version = ++inode->mount->attr_version;
    inode->valid_until_us = kernel_timeout_us(out->attr_valid, out->attr_valid_nsec);
    inode->stale = 0;
    inode->lacks_privileges = false;
}

void kernel_inode_note_change(struct kernel_inode *inode, unsigned stale)
{
    inode->attr_version = ++inode->mount->attr_version;
    inode->stale |= stale;
}

void kernel_inode_note_write(struct kernel_inode *inode, uint64_t end)
{
    kernel_inode_note_change(inode, STATX_SIZE | STATX_BLOCKS | STATX_MTIME | STATX_CTIME);
    if (end > inode->attr.size)
        inode->attr.size = end;
}

int kernel_inode_ask(struct task *t, struct kernel_inode *inode, const struct open_file *file,
                     struct fuse_attr *attr)
{
    const struct fuse_getattr_in in = {.getattr_flags = file ? FUSE_GETATTR_FH : 0,
                                       .fh = file ? file->handle : 0};
    const uint64_t asked_version = inode->mount->attr_version;
    struct fuse_attr_out out;
    inode->knows_acl = false;
    struct kernel_request *r = kernel_inode_request(inode, FUSE_GETATTR, &in, sizeof(in));
    const int status = kernel_request_call(t, r, &out, sizeof(out));
    if (status < 0)
        return status;
    kernel_inode_take_attr(inode, &out, asked_version);
    *attr = out.attr;
    return 0;
}

static bool is_stale(const struct kernel_inode *inode, unsigned wanted)
{
    return (inode->stale & wanted) || inode->valid_until_us <= clock_us;
}

int kernel_inode_refresh(struct task *t, struct kernel_inode *inode, const struct open_file *file,
                         unsigned wanted, struct fuse_attr *attr)
{
    *attr = inode->attr;
    return is_stale(inode, wanted) ? kernel_inode_ask(t, inode, file, attr) : 0;
}

/* ---- Permissions ---- */

/* 0 if the inode lacks it, or a negative errno. */
static int ask_absent_xattr(struct task *t, const struct kernel_inode *inode, const char *name,
                            uint32_t bytes)
{
    const struct fuse_getxattr_in in = {.size = bytes};
    char out[KERNEL_PAGE_BYTES];
    struct kernel_request *r = kernel_inode_request(inode, FUSE_GETXATTR, &in, sizeof(in));
    kernel_request_add_name(r, name);
    const int status = kernel_request_call_for_data(t, r, out, sizeof(out));
    if (status >= 0)
        fail("simulator: %s is not modelled", name);
    return status == -ENODATA || status == -EOPNOTSUPP ? 0 : status;
}

int kernel_inode_ask_capabilities(struct task *t, const struct kernel_inode *inode)
{
    return ask_absent_xattr(t, inode, "security.capability", 0);
}

/* Linux reads the ACL before it considers that the caller is root. */
static int check_mode(struct task *t, struct kernel_inode *inode, int access)
{
    const struct task_group *process = t->process;
    const struct fuse_attr attr = inode->attr;
    if (attr.uid != process->user && (attr.mode & S_IRWXG) && !inode->knows_acl) {
        const int status = ask_absent_xattr(t, inode, "system.posix_acl_access", KERNEL_PAGE_BYTES);
        if (status < 0)
            return status;
        inode->knows_acl = inode->nodeid != FUSE_ROOT_ID; /* that was made before INIT */
    }
    const int shift = attr.uid == process->user    ? OWNER_SHIFT
                      : attr.gid == process->group ? GROUP_SHIFT
                                                   : 0;
    return process->user == 0 || !((unsigned)access & ~(attr.mode >> shift)) ? 0 : -EACCES;
}

static int ask_and_check_mode(struct task *t, struct kernel_inode *inode, int access)
{
    struct fuse_attr attr;
    const int status = kernel_inode_ask(t, inode, NULL, &attr);
    return status < 0 ? status : check_mode(t, inode, access);
}

int kernel_inode_permit(struct task *t, struct kernel_inode *inode, int access)
{
    if (is_stale(inode, STATX_MODE | STATX_UID | STATX_GID))
        return ask_and_check_mode(t, inode, access);
    const int status = check_mode(t, inode, access);
    return status == -EACCES ? ask_and_check_mode(t, inode, access) : status;
}

bool kernel_inode_is_owned(const struct task *t, const struct kernel_inode *inode)
{
    return t->process->user == 0 || t->process->user == inode->attr.uid;
}
