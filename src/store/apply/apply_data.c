/* SPDX-License-Identifier: MIT */
/*
 * WRITE, FALLOCATE and SETATTR. A write needs no permission here: the handle was opened with it.
 * suid and sgid go with any write or truncation of an ordinary user and with any change of owner
 * (as Linux's own file systems do it).
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "formats/level.h"
#include "store/apply/apply.h"
#include "store/apply/change_set.h"
#include "store/apply/confine.h"
#include "store/apply/late_truncation.h"
#include "store/apply/permit.h"
#include "store/apply/rewrites.h"
#include "store/capture/capture.h"
#include "store/tables/content.h"
#include "store/tables/volumes.h"

/* The data has changed: mtime, which differs from the one before, ctime, version. */
static void touch_data(struct txn *t, struct inode *inode)
{
    struct store_attr *attr = &inode->attr;
    attr->mtime_ns = attr->mtime_ns == t->stamp ? t->stamp + 1 : t->stamp;
    attr->ctime_ns = t->stamp;
    attr->version = t->index;
    attr->ordinal = t->ordinal;
    tree_note_writer(t, inode);
    confine_clear_set_id(t, attr);
    apply_drop_capability(t, inode);
}

/*
 * As Linux does it. sgid without x once meant mandatory locking, and was left; today a caller who
 * is not in the group may not keep it.
 */
static void kill_suid(const struct txn *t, const struct command *c, struct store_attr *attr)
{
    bool outsider = t->level >= 1 && !permit_keeps_sgid(&c->caller, attr);
    attr->mode &= ~(uint32_t)S_ISUID;
    if ((attr->mode & S_IXGRP) || outsider)
        attr->mode &= ~(uint32_t)S_ISGID;
}

static bool write_kills_suid(const struct command *c)
{
    return (c->flags & COMMAND_KILL_SUID) && !permit_keeps_suid(&c->caller);
}

/* 0 or -EDQUOT. Sizes are at most STORE_MAX_FILE_BYTES. */
static int admit_size(struct txn *t, const struct inode *inode, uint64_t size_bytes)
{
    return volumes_admit(t, inode, (int64_t)size_bytes - (int64_t)inode->attr.size_bytes, 0);
}

static void note_parts(const struct txn *t, struct inode *inode, bool has_parts)
{
    inode->attr.has_parts = has_parts && t->level >= LEVEL_LATE_TRUNCATIONS;
}

/* Clients of 0.9.0 set neither flag. What they write under a claim, without a gap, is a value. */
static bool is_of_value(struct txn *t, const struct command *c, const struct inode *inode)
{
    if (!t->client.volume || (c->flags & (COMMAND_OF_VALUE | COMMAND_OF_PART | COMMAND_APPEND)))
        return c->flags & COMMAND_OF_VALUE;
    return c->offset <= inode->attr.size_bytes &&
           (c->claim ||
            (inode->attr.rewriting && rewrites_has_turn(t, inode->attr.ino, c->session)));
}

int apply_data(struct txn *t, const struct inode *inode, const struct command *c,
               struct store_result *r)
{
    uint64_t end = c->flags & COMMAND_TRUNCATE ? 0 : inode->attr.size_bytes;
    uint64_t offset = c->flags & COMMAND_APPEND ? end : c->offset;
    if (offset > STORE_MAX_FILE_BYTES || c->data_bytes > STORE_MAX_FILE_BYTES - offset)
        return -EFBIG;
    if (late_truncation_is_refused(c, &inode->attr)) {
        r->attr = inode->attr;
        return STORE_CHANGED;
    }

    struct inode after = *inode;
    note_parts(t, &after, late_truncation_leaves_parts(c, &inode->attr, is_of_value(t, c, inode)));
    int error = c->data_bytes ? admit_size(t, inode, offset + c->data_bytes) : 0;
    if (error == 0)
        error = rewrites_claim(t, c, &after);
    if (error)
        return error;
    capture_prepare(t, c, inode);
    content_resize(t, &after, end);
    content_write(t, &after, offset, c->data, c->data_bytes);
    if (write_kills_suid(c))
        kill_suid(t, c, &after.attr);
    touch_data(t, &after);
    tree_update(t, inode, &after);
    if (c->flags & COMMAND_TRUNCATE)
        change_set_emptied(t, &after);
    change_set_classify(t, STORE_CHANGE_WRITE, &after);
    r->attr = after.attr;
    r->offset = offset;
    return 0;
}

int apply_write(struct txn *t, const struct command *c, struct store_result *r)
{
    struct inode inode;
    if (!tree_get(t, c->ino, &inode))
        return -ESTALE;
    if (!S_ISREG(inode.attr.mode))
        return S_ISDIR(inode.attr.mode) ? -EISDIR : -EINVAL;
    return apply_data(t, &inode, c, r);
}

int apply_fallocate(struct txn *t, const struct command *c, struct store_result *r)
{
    struct inode before;
    if (!tree_get(t, c->ino, &before))
        return -ESTALE;
    if (!S_ISREG(before.attr.mode))
        return S_ISDIR(before.attr.mode) ? -EISDIR : -ENODEV;
    int error = content_check_range(c->mode, c->offset, c->size);
    if (error == 0 && !(c->mode & FALLOC_FL_KEEP_SIZE))
        error = admit_size(t, &before, c->offset + c->size);
    if (error)
        return error;

    struct inode after = before;
    uint64_t end = c->offset + c->size;
    note_parts(t, &after, true);
    capture_prepare(t, c, &before);
    if (c->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE))
        content_punch(t, &after, c->offset, end);
    if (!(c->mode & FALLOC_FL_KEEP_SIZE) && end > after.attr.size_bytes)
        content_resize(t, &after, end);
    if (write_kills_suid(c))
        kill_suid(t, c, &after.attr);
    touch_data(t, &after);
    tree_update(t, &before, &after);
    change_set_classify(t, STORE_CHANGE_WRITE, &after);
    r->attr = after.attr;
    return 0;
}

/* ---- SETATTR ---- */

static int check_size(struct txn *t, const struct command *c, const struct store_attr *attr)
{
    if (!(c->set & COMMAND_SET_SIZE))
        return 0;
    if (!S_ISREG(attr->mode))
        return S_ISDIR(attr->mode) ? -EISDIR : -EINVAL;
    if (c->size > STORE_MAX_FILE_BYTES)
        return -EFBIG;
    return c->flags & COMMAND_CHECK_WRITE ? permit_by_acl(t->sql, &c->caller, attr, PERMIT_WRITE)
                                          : 0;
}

static int check_times(struct txn *t, const struct command *c, const struct store_attr *attr)
{
    const uint32_t given = COMMAND_SET_ATIME | COMMAND_SET_MTIME;
    const uint32_t now = COMMAND_SET_ATIME_NOW | COMMAND_SET_MTIME_NOW;
    if (!(c->set & (given | now)) || permit_is_owner(&c->caller, attr))
        return 0;
    /* A truncation sets mtime to now by itself; that needs no right of its own. */
    if ((c->set & COMMAND_SET_SIZE) && !(c->set & given))
        return 0;
    if ((c->set & (given | now)) == now)
        return permit_by_acl(t->sql, &c->caller, attr, PERMIT_WRITE);
    return -EPERM;
}

static void set_owner(struct txn *t, const struct command *c, struct inode *inode)
{
    struct store_attr *attr = &inode->attr;
    if (!S_ISDIR(attr->mode)) {
        kill_suid(t, c, attr);
        confine_clear_set_id(t, attr);
        apply_drop_capability(t, inode);
    }
    if (c->set & COMMAND_SET_UID)
        attr->uid = c->uid;
    if (c->set & COMMAND_SET_GID)
        attr->gid = c->gid;
}

static void set_mode(struct txn *t, const struct command *c, struct inode *inode)
{
    struct store_attr *attr = &inode->attr;
    attr->mode = (attr->mode & S_IFMT) | (c->mode & 07777);
    if (!permit_keeps_sgid(&c->caller, attr))
        attr->mode &= ~(uint32_t)S_ISGID;
    apply_follow_mode(t, inode);
}

static void set_times(struct txn *t, const struct command *c, struct store_attr *attr)
{
    if (c->set & COMMAND_SET_ATIME)
        attr->atime_ns = c->atime_ns;
    else if (c->set & COMMAND_SET_ATIME_NOW)
        attr->atime_ns = t->stamp;
    if (c->set & COMMAND_SET_MTIME)
        attr->mtime_ns = c->mtime_ns;
    else if (c->set & COMMAND_SET_MTIME_NOW)
        attr->mtime_ns = t->stamp;
    attr->ctime_ns = t->stamp;
}

int apply_setattr(struct txn *t, const struct command *c, struct store_result *r)
{
    struct inode before;
    if (!tree_get(t, c->ino, &before))
        return -ESTALE;
    r->attr = before.attr;
    if (late_truncation_is_refused(c, &before.attr))
        return STORE_CHANGED;
    if (c->if_version && c->if_version != before.attr.version && !(c->flags & COMMAND_LATE))
        return 0; /* it was written to since; a late truncation must not destroy that */
    int error = check_size(t, c, &before.attr);
    if (error == 0)
        error = permit_setattr(c, &before.attr);
    if (error == 0 && (c->set & COMMAND_SET_MODE))
        error = confine_check_mode(t, (before.attr.mode & S_IFMT) | (c->mode & 07777));
    if (error == 0)
        error = check_times(t, c, &before.attr);
    struct inode after = before;
    if (error == 0 && (c->set & COMMAND_SET_SIZE))
        error = admit_size(t, &before, c->size);
    if (error == 0 && (c->set & COMMAND_SET_SIZE))
        error = rewrites_claim(t, c, &after);
    if (error)
        return error;

    capture_prepare(t, c, &before);
    if (c->set & COMMAND_SET_SIZE) {
        content_resize(t, &after, c->size);
        note_parts(t, &after, c->size > 0);
        if (write_kills_suid(c))
            kill_suid(t, c, &after.attr);
        touch_data(t, &after);
    }
    if (c->set & (COMMAND_SET_UID | COMMAND_SET_GID))
        set_owner(t, c, &after);
    if (c->set & COMMAND_SET_MODE)
        set_mode(t, c, &after);
    set_times(t, c, &after.attr);
    tree_update(t, &before, &after);
    if ((c->set & COMMAND_SET_SIZE) && c->size == 0)
        change_set_emptied(t, &after);
    change_set_classify(t, c->set & COMMAND_SET_SIZE ? STORE_CHANGE_WRITE : STORE_CHANGE_ATTRIB,
                        &after);
    r->attr = after.attr;
    return 0;
}
