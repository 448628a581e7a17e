/* SPDX-License-Identifier: MIT */
/*
 * ops_change.c - changes of the tree and of attributes.
 *
 * Each is one command, decided when it is applied: whether a name is there, and who may do what.
 * The kernel has looked at both before, with this node's eyes of that moment.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "fuse/caller/caller.h"
#include "fuse/file/deferred.h"
#include "fuse/file/entry.h"
#include "fuse/file/handle.h"
#include "fuse/nodeid.h"
#include "fuse/ops/ops.h"
#include "fuse/ops/propose.h"
#include "fuse/request/request.h"
#include "fuse/special/special.h"
#include "store/apply/permit.h"

/* A request to change `name` in `parent`; NULL if it was refused already. */
static struct request *request_for_name(fuse_req_t req, uint64_t parent, const char *name)
{
    int refusal = nodeid_refusal(parent, name);
    if (refusal) {
        fuse_reply_err(req, -refusal);
        return NULL;
    }
    struct request *r = request_new(req, parent);
    return request_set_name(r, name) ? r : NULL;
}

static struct command command_for_name(const struct request *r, enum command_op op)
{
    return (struct command){
        .op = op, .parent = r->nodeid, .name = r->name, .name_bytes = (uint8_t)strlen(r->name)};
}

/* ---- New names ---- */

static void made(struct request *r, int status, const struct store_result *result)
{
    if (status < 0)
        request_reply(r, status);
    else
        entry_reply(r, &result->attr);
}

static void send_new(struct request *r, struct command *command)
{
    command->ino = r->ino;
    command->mode = request_new_mode(r);
    propose_as_caller(r, command, made);
}

static void mknod_send(struct request *r)
{
    bool regular = S_ISREG(r->mode);
    struct command command = command_for_name(r, regular ? COMMAND_CREATE : COMMAND_MKNOD);
    command.flags = regular ? COMMAND_EXCLUSIVE : 0;
    command.rdev = (uint32_t)r->stat.st_rdev;
    send_new(r, &command);
}

static void mkdir_send(struct request *r)
{
    struct command command = command_for_name(r, COMMAND_MKDIR);
    send_new(r, &command);
}

static void symlink_send(struct request *r)
{
    struct command command = command_for_name(r, COMMAND_SYMLINK);
    command.data = r->data;
    command.data_bytes = (uint32_t)r->bytes;
    send_new(r, &command);
}

/* A FIFO or a socket is there on all nodes; what goes through it stays on one. */
void op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    r->mode = mode;
    r->stat.st_rdev = device;
    request_number(r, mknod_send);
}

void op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    r->mode = mode;
    request_number(r, mkdir_send);
}

void op_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    r->mode = 0777;
    r->data = target;
    r->bytes = strlen(target);
    request_keep_data(r);
    if (r->bytes > COMMAND_TARGET_BYTES)
        request_reply(r, -ENAMETOOLONG);
    else
        request_number(r, symlink_send);
}

/* r->ino is what the kernel calls the file, which a creation that is waited for may change. */
static void link_send(struct request *r)
{
    uint64_t ino = inode_resolve(r->mount, r->ino);
    if (deferred_hold(r, DEFERRED_CHANGE, ino, link_send))
        return;
    struct command command = command_for_name(r, COMMAND_LINK);
    command.ino = ino;
    propose_as_caller(r, &command, made);
}

/* Between two trees there are no links. */
void op_link(fuse_req_t req, fuse_ino_t nodeid, fuse_ino_t parent, const char *name)
{
    if (nodeid_is_special(nodeid) || nodeid_is_local(nodeid) != nodeid_is_local(parent)) {
        fuse_reply_err(req, nodeid_is_special(nodeid) ? EPERM : EXDEV);
        return;
    }
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    r->ino = nodeid;
    link_send(r);
}

/* ---- Names that go ---- */

static void unlink_special(fuse_req_t req, uint64_t dir, const char *name)
{
    struct request *r = request_new(req, dir);
    if (request_set_name(r, name) && !special_unlink(r))
        request_reply(r, nodeid_refusal(dir, name));
}

static void unlinked(struct request *r, int status, const struct store_result *result)
{
    (void)result;
    if (status == 0)
        notify_unlinked(r->mount, (struct kernel_name){r->nodeid, r->name});
    request_reply(r, status);
}

void op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (nodeid_is_special(parent)) {
        unlink_special(req, parent, name);
        return;
    }
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    struct command command = command_for_name(r, COMMAND_UNLINK);
    propose_as_caller(r, &command, unlinked);
}

void op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct request *r = request_for_name(req, parent, name);
    if (!r)
        return;
    struct command command = command_for_name(r, COMMAND_RMDIR);
    propose_as_caller(r, &command, unlinked);
}

static void renamed(struct request *r, int status, const struct store_result *result)
{
    if (status == 0) {
        notify_renamed(r->mount, (struct kernel_name){r->nodeid, r->name},
                       (struct kernel_name){r->ino, r->new_name}, r->flags & RENAME_EXCHANGE);
        inode_note_named(r->mount, result->attr.ino);
    }
    if (status == -ESTALE && store_is_removed_directory(r->mount->store, r->ino))
        status = -ENOENT;
    request_reply(r, status);
}

static int rename_refusal(uint64_t parent, const char *name, uint64_t new_parent,
                          const char *new_name, unsigned flags)
{
    int refusal = nodeid_refusal(parent, name), other = nodeid_refusal(new_parent, new_name);
    if (refusal == -EPERM || other == -EPERM)
        return -EPERM;
    if (nodeid_is_local(parent) != nodeid_is_local(new_parent))
        return -EXDEV;
    if (flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE))
        return -EINVAL;
    return refusal ? refusal : other;
}

void op_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
               const char *new_name, unsigned flags)
{
    int refusal = rename_refusal(parent, name, new_parent, new_name, flags);
    if (refusal) {
        fuse_reply_err(req, -refusal);
        return;
    }
    struct request *r = request_new(req, parent);
    if (!request_set_name(r, name) || !request_set_new_name(r, new_name))
        return;
    r->ino = new_parent;
    r->flags = flags;
    struct command command = command_for_name(r, COMMAND_RENAME);
    command.flags = (flags & RENAME_NOREPLACE ? COMMAND_NOREPLACE : 0) |
                    (flags & RENAME_EXCHANGE ? COMMAND_EXCHANGE : 0);
    command.new_parent = new_parent;
    command.new_name = r->new_name;
    command.new_name_bytes = (uint8_t)strlen(r->new_name);
    propose_as_caller(r, &command, renamed);
}

/* ---- Attributes ---- */

/* Clamped to what the store can hold, the years 1677 to 2262, as on a local filesystem. */
static int64_t to_ns(struct timespec t)
{
    int64_t ns;
    if (__builtin_mul_overflow(t.tv_sec, 1000000000, &ns) ||
        __builtin_add_overflow(ns, t.tv_nsec, &ns))
        return t.tv_sec < 0 ? INT64_MIN : INT64_MAX;
    return ns;
}

static uint32_t to_set_bits(uint32_t to_set)
{
    static const struct {
        uint32_t fuse;
        uint32_t command;
    } bits[] = {
        {FUSE_SET_ATTR_MODE, COMMAND_SET_MODE},
        {FUSE_SET_ATTR_UID, COMMAND_SET_UID},
        {FUSE_SET_ATTR_GID, COMMAND_SET_GID},
        {FUSE_SET_ATTR_SIZE, COMMAND_SET_SIZE},
        {FUSE_SET_ATTR_ATIME, COMMAND_SET_ATIME},
        {FUSE_SET_ATTR_MTIME, COMMAND_SET_MTIME},
        {FUSE_SET_ATTR_ATIME_NOW, COMMAND_SET_ATIME_NOW},
        {FUSE_SET_ATTR_MTIME_NOW, COMMAND_SET_MTIME_NOW},
    };
    uint32_t set = 0;
    for (size_t i = 0; i < sizeof(bits) / sizeof(bits[0]); i++)
        if (to_set & bits[i].fuse)
            set |= bits[i].command;
    /* FUSE sets the plain bit as well as the one that says "now". */
    if (set & COMMAND_SET_ATIME_NOW)
        set &= ~(uint32_t)COMMAND_SET_ATIME;
    if (set & COMMAND_SET_MTIME_NOW)
        set &= ~(uint32_t)COMMAND_SET_MTIME;
    return set;
}

/* The file has left the tree while it was open. */
static int setattr_orphan_query(struct request *r)
{
    struct command command;
    uint32_t groups[COMMAND_MAX_GROUPS];
    if (!command_decode(&command, groups, r->sent->data, r->sent->bytes))
        return -ESTALE;
    return store_orphan_setattr(r->mount->store, &command, &r->attr);
}

/*
 * Whether the caller may have come to a removed file by a name that the kernel still has. Then
 * ESTALE makes it walk the path again. By a descriptor or a bind mount it means that very file.
 */
static bool may_be_misled(struct request *r)
{
    return !inode_find(r->mount, r->ino) && !store_is_removed_directory(r->mount->store, r->ino) &&
           !revocation_take_stale(r);
}

static void reply_setattr(struct request *r)
{
    if (r->status == 0 && (r->flags & FUSE_SET_ATTR_SIZE))
        handle_note_change(r->mount, r->ino, (struct process){.thread = r->caller},
                           r->stat.st_size == 0);
    request_reply_attr(r);
}

static void attributes_set(struct request *r, int status, const struct store_result *result)
{
    if (status == -ESTALE && !may_be_misled(r)) {
        request_ask(r, setattr_orphan_query, reply_setattr);
        return;
    }
    r->status = status;
    if (status == 0)
        r->attr = result->attr;
    reply_setattr(r);
}

static void setattr_start(struct request *r);

/* A truncation that has failed makes no rewrite, whose first write could empty the file. */
static void note_emptied(struct request *r, int status, const struct store_result *result)
{
    rewrite_emptied(r->handle, r->claims, status, result);
    if (status < 0 && status != REWRITES_QUEUED && r->begins_rewrite)
        rewrite_end(r->handle);
}

static void orphan_emptied(struct request *r)
{
    note_emptied(r, r->status, &(struct store_result){.attr = r->attr});
    reply_setattr(r);
}

static void emptied(struct request *r, int status, const struct store_result *result)
{
    if (status == -ESTALE) {
        if (r->claims)
            rewrite_mark_orphan(r->handle);
        r->asked_again = true; /* a second try could fail without orphan_emptied() */
        request_ask(r, setattr_orphan_query, orphan_emptied);
        return;
    }
    note_emptied(r, status, result);
    if (status == REWRITES_QUEUED)
        propose_later(r, setattr_start);
    else
        attributes_set(r, status, result);
}

/* ftruncate(2) to 0 before the first write. */
static bool starts_rewrite(const struct request *r)
{
    return r->handle && r->stat.st_size == 0 && !r->handle->rewriter.written &&
           !(r->handle->flags & O_APPEND);
}

/*
 * Before a write by another user than the owner the kernel takes suid and sgid away, by a chmod in
 * that user's name, which the owner alone may do. A write does the same, and so does an empty one.
 */
static bool kills_suid(const struct request *r)
{
    uint32_t had = r->attr.mode & 07777, mode = r->stat.st_mode & 07777, taken = had & ~mode;
    if (!S_ISREG(r->attr.mode) || !taken || (mode | taken) != had || (taken & 01777))
        return false;
    struct command_caller caller;
    caller_init(&caller, r->fuse);
    bool may_chmod = permit_is_owner(&caller, &r->attr);
    caller_close(&caller);
    return !may_chmod;
}

static int getattr_query(struct request *r)
{
    return store_getattr(r->mount->store, r->ino, &r->attr);
}

static void setattr_send(struct request *r)
{
    bool sets_size = r->flags & FUSE_SET_ATTR_SIZE;
    bool by_path = !r->handle; /* truncate(2), which needs permission, unlike ftruncate(2) */
    bool user = fuse_req_ctx(r->fuse)->uid != 0;
    struct command command = {.op = COMMAND_SETATTR,
                              .flags = (sets_size && user ? COMMAND_KILL_SUID : 0) |
                                       (sets_size && by_path ? COMMAND_CHECK_WRITE : 0),
                              .ino = r->ino,
                              .set = to_set_bits(r->flags),
                              .mode = r->stat.st_mode & 07777,
                              .uid = r->stat.st_uid,
                              .gid = r->stat.st_gid,
                              .size = (uint64_t)r->stat.st_size,
                              .atime_ns = to_ns(r->stat.st_atim),
                              .mtime_ns = to_ns(r->stat.st_mtim)};
    if (sets_size && starts_rewrite(r)) {
        r->begins_rewrite = r->begins_rewrite || !r->handle->rewriter.is_rewrite;
        rewrite_begin(r->handle);
        rewrite_empty(r->handle, &command);
        propose_as_caller(r, &command, emptied);
        return;
    }
    if (sets_size && !r->replays)
        rewrite_note_plain_change(r->mount, r->ino, r->handle);
    propose_as_caller(r, &command, attributes_set);
}

static void chmod_by_user(struct request *r)
{
    struct command write = {.op = COMMAND_WRITE, .flags = COMMAND_KILL_SUID, .ino = r->ino};
    if (r->status == 0 && kills_suid(r))
        propose_as_caller(r, &write, attributes_set);
    else
        setattr_send(r);
}

static void setattr_start(struct request *r)
{
    r->ino = inode_resolve(r->mount, r->nodeid);
    if (deferred_hold(r, DEFERRED_CHANGE, r->ino, setattr_start))
        return;
    if (fuse_req_ctx(r->fuse)->uid != 0 && to_set_bits(r->flags) == COMMAND_SET_MODE)
        request_ask(r, getattr_query, chmod_by_user);
    else
        setattr_send(r);
}

/* Of a special file nothing can be set; its size may be set in vain. */
static void setattr_special(fuse_req_t req, uint64_t nodeid, int to_set)
{
    struct stat stat;
    bool size_only = to_set & FUSE_SET_ATTR_SIZE;
    int status = size_only ? special_truncate(fuse_req_userdata(req), nodeid, &stat) : -EPERM;
    if (status < 0)
        fuse_reply_err(req, -status);
    else
        fuse_reply_attr(req, &stat, 0);
}

void op_setattr(fuse_req_t req, fuse_ino_t nodeid, struct stat *stat, int to_set,
                struct fuse_file_info *fi)
{
    if (nodeid_is_special(nodeid)) {
        setattr_special(req, nodeid, to_set);
        return;
    }
    if (nodeid_is_local(nodeid)) {
        fuse_reply_err(req, EROFS);
        return;
    }
    struct request *r = request_new(req, nodeid);
    r->stat = *stat;
    r->flags = (uint32_t)to_set;
    r->handle = fi ? handle_of(req, fi) : NULL;
    r->keep_sent = true;
    setattr_start(r);
}
