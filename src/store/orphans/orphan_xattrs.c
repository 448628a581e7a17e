/* SPDX-License-Identifier: MIT */
#include "store/orphans/orphan_xattrs.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/array.h"
#include "base/bytes.h"
#include "formats/level.h"
#include "store/apply/acl.h"
#include "store/apply/expiry.h"
#include "store/apply/permit.h"
#include "store/tables/xattrs.h"

/* An attribute without a value, which marks a block as incomplete. */
#define INCOMPLETE XATTRS_HIDDEN "incomplete"

enum { HEADER_BYTES = sizeof(uint8_t) + sizeof(uint32_t) };

struct attribute {
    struct name name;
    const uint8_t *value;
    uint32_t value_bytes;
};

static bool is_same(struct name a, struct name b)
{
    return a.bytes == b.bytes && memcmp(a.text, b.text, a.bytes) == 0;
}

static bool is_in(struct name name, const char *space)
{
    return name.bytes > strlen(space) && memcmp(name.text, space, strlen(space)) == 0;
}

static bool is_acl(struct name name)
{
    return is_same(name, xattrs_name(ACL_ACCESS)) || is_same(name, xattrs_name(ACL_DEFAULT));
}

/* ---- The block ---- */

static struct bytes_reader reader_of(const struct buf *block)
{
    return block ? bytes_reader(block->data, block->bytes) : bytes_reader("", 0);
}

static bool next(struct bytes_reader *reader, struct attribute *a)
{
    if (bytes_left(reader) == 0)
        return false;
    a->name.bytes = bytes_get_u8(reader);
    a->value_bytes = bytes_get_u32(reader);
    a->name.text = (const char *)bytes_take(reader, a->name.bytes);
    a->value = bytes_take(reader, a->value_bytes);
    return a->name.text && a->value;
}

static bool find(const struct buf *block, struct name name, struct attribute *a)
{
    for (struct bytes_reader reader = reader_of(block); next(&reader, a);)
        if (is_same(a->name, name))
            return true;
    return false;
}

static size_t size_of(struct name name, size_t value_bytes)
{
    return HEADER_BYTES + name.bytes + value_bytes;
}

/* Returns the place for the value. */
static void *append(struct array *bytes, struct name name, size_t value_bytes)
{
    size_t size = size_of(name, value_bytes);
    struct bytes_writer writer = bytes_writer(array_extend(bytes, size), size);
    bytes_put_u8(&writer, name.bytes);
    bytes_put_u32(&writer, (uint32_t)value_bytes);
    bytes_put(&writer, name.text, name.bytes);
    return bytes_room(&writer, value_bytes);
}

static struct buf *to_block(struct array *bytes)
{
    struct buf *block = bytes->bytes ? buf_copy(bytes->data, (uint32_t)bytes->bytes) : NULL;
    array_free(bytes);
    return block;
}

void orphan_xattrs_put(struct buf **block, struct name name, const void *value, size_t bytes)
{
    struct array changed = {0};
    struct attribute a;
    if (!value && !find(*block, name, &a))
        return;
    for (struct bytes_reader reader = reader_of(*block); next(&reader, &a);)
        if (!is_same(a.name, name))
            memcpy(append(&changed, a.name, a.value_bytes), a.value, a.value_bytes);
    if (value)
        memcpy(append(&changed, name, bytes), value, bytes);
    buf_unref(*block);
    *block = to_block(&changed);
}

struct loading {
    struct sql *sql;
    uint64_t ino;
    struct array bytes;
    bool incomplete;
};

static void load_one(void *ctx, struct name name, size_t value_bytes)
{
    struct loading *l = ctx;
    if (xattrs_is_hidden(name))
        return;
    if (!is_acl(name) && l->bytes.bytes + size_of(name, value_bytes) > ORPHAN_XATTRS_BYTES) {
        l->incomplete = true;
        return;
    }
    size_t before = l->bytes.bytes;
    if (xattrs_get(l->sql, l->ino, name, append(&l->bytes, name, value_bytes), value_bytes) < 0)
        l->bytes.bytes = before;
}

struct buf *orphan_xattrs_load(struct sql *sql, uint64_t ino)
{
    struct loading l = {.sql = sql, .ino = ino};
    xattrs_list(sql, ino, load_one, &l);
    if (l.incomplete || sql->error)
        append(&l.bytes, xattrs_name(INCOMPLETE), 0);
    return to_block(&l.bytes);
}

/* ---- Queries ---- */

static bool is_incomplete(const struct buf *block)
{
    return find(block, xattrs_name(INCOMPLETE), &(struct attribute){0});
}

/* The errno for a name that the block lacks. */
static int absence(const struct buf *block, struct name name)
{
    return !is_acl(name) && is_incomplete(block) ? -ESTALE : -ENODATA;
}

int orphan_xattrs_get(const struct buf *block, const char *name, struct buf **value)
{
    struct attribute a;
    if (!find(block, xattrs_name(name), &a))
        return absence(block, xattrs_name(name));
    *value = buf_copy(a.value, a.value_bytes);
    return 0;
}

int orphan_xattrs_list(const struct buf *block,
                       void (*each)(void *ctx, struct name name, size_t value_bytes), void *ctx)
{
    struct attribute a;
    if (is_incomplete(block))
        return -ESTALE;
    for (struct bytes_reader reader = reader_of(block); next(&reader, &a);)
        each(ctx, a.name, a.value_bytes);
    return 0;
}

/* ---- Changes ---- */

static void put_acl(struct buf **block, struct name name, const struct acl *acl)
{
    uint8_t value[ACL_BYTES];
    orphan_xattrs_put(block, name, value, acl_encode(acl, value));
}

void orphan_xattrs_follow_mode(struct buf **block, uint32_t mode)
{
    struct attribute a;
    struct acl acl;
    if (!find(*block, xattrs_name(ACL_ACCESS), &a) || !acl_decode(&acl, a.value, a.value_bytes))
        return;
    acl_from_mode(&acl, mode);
    put_acl(block, xattrs_name(ACL_ACCESS), &acl);
}

static int change_acl(struct buf **block, struct name name, const struct command *c,
                      struct store_attr *attr)
{
    struct acl acl = {0};
    if (S_ISLNK(attr->mode))
        return -EOPNOTSUPP;
    if (!permit_is_owner(&c->caller, attr))
        return -EPERM;
    if (c->op == COMMAND_SETXATTR && !acl_decode(&acl, c->data, c->data_bytes))
        return -EINVAL;
    bool stored = acl.count > 0;
    if (stored && is_same(name, xattrs_name(ACL_ACCESS))) {
        if (!permit_keeps_sgid(&c->caller, attr))
            attr->mode &= ~(uint32_t)S_ISGID;
        stored = !acl_to_mode(&acl, &attr->mode);
    } else if (stored && !S_ISDIR(attr->mode)) {
        return -EACCES;
    }
    if (stored)
        put_acl(block, name, &acl);
    else
        orphan_xattrs_put(block, name, NULL, 0);
    return 0;
}

static int set(struct buf **block, struct name name, const struct command *c,
               const struct store_attr *attr)
{
    struct attribute old;
    bool exists = find(*block, name, &old);
    if (!exists && (c->mode & (XATTR_CREATE | XATTR_REPLACE)) && is_incomplete(*block))
        return -ESTALE;
    if (c->mode & (exists ? XATTR_CREATE : XATTR_REPLACE))
        return exists ? -EEXIST : -ENODATA;
    size_t others = (*block ? (*block)->bytes : 0) - (exists ? size_of(name, old.value_bytes) : 0);
    if (others + size_of(name, c->data_bytes) > ORPHAN_XATTRS_BYTES)
        return -ENOSPC;
    /* Of an inode without names, only the value is checked. */
    int error = is_in(name, EXPIRY_SPACE) ? expiry_check(&(struct txn){.level = LEVEL_HIGHEST}, c,
                                                         &(struct inode){.attr = *attr})
                                          : 0;
    if (error == 0)
        orphan_xattrs_put(block, name, c->data_bytes ? c->data : "", c->data_bytes);
    return error;
}

/* The kernel has checked the access to the namespaces, and no other node can change the answer. */
int orphan_xattrs_apply(struct buf **block, const struct command *c, struct store_attr *attr)
{
    const struct name name = {.text = c->attribute, .bytes = (uint8_t)c->attribute_bytes};
    if (is_acl(name))
        return change_acl(block, name, c, attr);
    if (!is_in(name, "user.") && !is_in(name, "trusted.") && !is_in(name, "security."))
        return -EOPNOTSUPP;
    if (c->op == COMMAND_SETXATTR)
        return set(block, name, c, attr);
    if (!find(*block, name, &(struct attribute){0}))
        return absence(*block, name);
    orphan_xattrs_put(block, name, NULL, 0);
    return 0;
}
