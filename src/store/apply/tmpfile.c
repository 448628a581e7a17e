/* SPDX-License-Identifier: MIT */
#include "store/apply/tmpfile.h"

#include <endian.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "store/apply/apply.h"
#include "store/apply/permit.h"
#include "store/tables/dentry.h"

enum { NUMBER_BYTES = 8 };

static struct name name_of(uint64_t ino, char text[NUMBER_BYTES])
{
    uint64_t big = htobe64(ino);
    memcpy(text, &big, NUMBER_BYTES);
    return (struct name){.text = text, .bytes = NUMBER_BYTES};
}

int tmpfile_create(struct txn *t, const struct command *c, struct store_result *r)
{
    struct inode dir;
    char text[NUMBER_BYTES];
    uint32_t mode = S_IFREG | (c->mode & 07777);
    int error = apply_get_dir(t, c->parent, &dir);
    if (error == 0)
        error = permit_by_acl(t->sql, &c->caller, &dir.attr, PERMIT_WRITE | PERMIT_EXECUTE);
    if (error == 0)
        error = apply_admit_new(t, &dir, mode, 0);
    if (error)
        return error;
    struct inode inode = apply_new_inode(t, c, &dir, mode);
    inode.attr.nlink = 0;
    tree_add(t, &inode);
    tree_link(t, DENTRY_NOWHERE, name_of(c->ino, text), &inode);
    r->attr = inode.attr;
    return 0;
}

void tmpfile_end(struct txn *t, const struct inode *inode)
{
    uint64_t ino = inode->attr.ino;
    struct dentry dentry;
    char text[NUMBER_BYTES];
    if (tree_find(t, DENTRY_NOWHERE, name_of(ino, text), &dentry))
        tree_unlink(t, DENTRY_NOWHERE, name_of(ino, text), &dentry, inode);
}

bool tmpfile_exists(struct txn *t, uint64_t ino)
{
    struct dentry dentry;
    char text[NUMBER_BYTES];
    return tree_find(t, DENTRY_NOWHERE, name_of(ino, text), &dentry);
}

static void discard(struct txn *t, struct inode *inode)
{
    tmpfile_end(t, inode);
    apply_drop_inode(t, inode);
}

int tmpfile_discard(struct txn *t, const struct command *c, struct store_result *r)
{
    struct inode inode;
    if (c->ino >> 32 != c->session)
        return -EPERM;
    if (!tree_get(t, c->ino, &inode))
        return -ESTALE;
    if (inode.attr.nlink == 0)
        discard(t, &inode);
    r->attr = inode.attr;
    return 0;
}

/* The first one with this number or a higher one; 0: there is none. */
static uint64_t find_from(struct txn *t, uint64_t ino)
{
    char text[NUMBER_BYTES];
    struct name name = name_of(ino, text);
    return dentry_table_first_from(t->sql, DENTRY_NOWHERE, name);
}

void tmpfile_end_all(struct txn *t, uint64_t session)
{
    struct inode inode;
    uint64_t ino;
    while ((ino = find_from(t, session << 32)) >> 32 == session && tree_get(t, ino, &inode))
        discard(t, &inode);
}
