/* SPDX-License-Identifier: MIT */
/*
 * A record is encoded as a command, whose format is stable and carries a caller: a RENEW by the
 * setter, with the boundary as its inode, or 0.
 */
#include "store/apply/expiry_authority.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/map.h"
#include "base/memory.h"
#include "store/apply/apply.h"
#include "store/apply/permit.h"
#include "store/tables/inode_names.h"
#include "store/tables/old_levels.h"
#include "store/tables/xattrs.h"

enum { NAME_BYTES = 64, RECORD_BYTES = 256 + 4 * COMMAND_MAX_GROUPS };

static const uint64_t TOO_FAR = UINT64_MAX; /* no inode has this number */

static struct name record_name(struct name attribute, char text[NAME_BYTES])
{
    snprintf(text, NAME_BYTES, XATTRS_HIDDEN "setter.%.*s", attribute.bytes, attribute.text);
    return xattrs_name(text);
}

/* Its size; 0: there is none. */
static size_t get_record(struct txn *t, const struct inode *inode, struct name attribute,
                         uint8_t record[RECORD_BYTES])
{
    char text[NAME_BYTES];
    ssize_t bytes =
        xattrs_get(t->sql, inode->attr.ino, record_name(attribute, text), record, RECORD_BYTES);
    return bytes > 0 && bytes <= RECORD_BYTES ? (size_t)bytes : 0;
}

static size_t most_checks(const struct txn *t, const struct inode *inode, size_t paths)
{
    return inode->attr.volume && t->level >= LEVEL_BOUNDED_WORK ? paths * EXPIRY_AUTHORITY_CHECKS
                                                                : SIZE_MAX;
}

/*
 * From `ino` up to, but without, `boundary`: the first directory that `who` cannot search, or 0.
 * The walk ends at one that is in `seen`, so that many names in a deep tree share the work.
 * TOO_FAR: there are more than `most` in all.
 */
static uint64_t find_closed(struct txn *t, const struct command_caller *who, uint64_t ino,
                            uint64_t boundary, size_t most, struct map *seen)
{
    struct inode dir;
    for (; ino != boundary && !map_find(seen, ino) && tree_get(t, ino, &dir); ino = dir.dotdot) {
        map_insert(seen, ino, memory_alloc(sizeof(struct map_link)));
        if (seen->count > most)
            return TOO_FAR;
        if (permit_by_acl(t->sql, who, &dir.attr, PERMIT_EXECUTE) != 0)
            return ino;
        if (ino == STORE_ROOT_INO)
            break;
    }
    return 0;
}

/* The same above the inode, on the paths to all its names. */
static uint64_t find_closed_above(struct txn *t, const struct command_caller *who,
                                  const struct inode *inode, uint64_t boundary, size_t most)
{
    uint64_t closed = 0;
    struct map seen;
    map_init(&seen);
    if (S_ISDIR(inode->attr.mode)) {
        closed = find_closed(t, who, inode->dotdot, boundary, most, &seen);
    } else if (inode->attr.nlink > 0) {
        sqlite3_stmt *s = inode_names_list(t, inode->attr.ino);
        while (closed == 0 && sql_step(t->sql, s))
            closed = find_closed(t, who, sql_u64(s, 0), boundary, most, &seen);
        sql_done(s);
        t->client.visited += inode->attr.nlink;
    }
    t->client.visited += seen.count;
    map_free_all(&seen, 0);
    return closed;
}

void expiry_authority_forget(struct txn *t, struct inode *inode, struct name attribute)
{
    char text[NAME_BYTES];
    xattrs_remove(t, inode, record_name(attribute, text));
}

int expiry_authority_record(struct txn *t, struct inode *inode, struct name attribute,
                            const struct command_caller *setter)
{
    char text[NAME_BYTES];
    if (t->level < LEVEL_EXPIRY_AUTHORITY || command_caller_is_root(setter)) {
        expiry_authority_forget(t, inode, attribute);
        return 0;
    }
    uint64_t closed = find_closed_above(t, setter, inode, 0, most_checks(t, inode, 1));
    const bool is_own_file = !S_ISDIR(inode->attr.mode) && inode->attr.uid == setter->uid;
    if (closed == TOO_FAR && !is_own_file && t->level >= LEVEL_EXPIRY_OF_MANY_NAMES)
        return -E2BIG;
    struct buf *record = command_encode(&(struct command){
        .op = COMMAND_RENEW, .caller = *setter, .ino = closed == TOO_FAR ? 0 : closed});
    xattrs_put(t, inode, record_name(attribute, text), record->data, record->bytes);
    buf_unref(record);
    return 0;
}

void expiry_authority_inherit(struct txn *t, const struct inode *dir, struct inode *inode,
                              struct name attribute)
{
    char text[NAME_BYTES];
    uint8_t record[RECORD_BYTES];
    size_t bytes = get_record(t, dir, attribute, record);
    if (bytes)
        xattrs_put(t, inode, record_name(attribute, text), record, bytes);
}

bool expiry_authority_may_delete(struct txn *t, const struct inode *inode, struct name attribute)
{
    uint8_t record[RECORD_BYTES];
    uint32_t groups[COMMAND_MAX_GROUPS];
    struct command c;
    size_t bytes = get_record(t, inode, attribute, record);
    if (bytes == 0)
        return true;
    if (!command_decode(&c, groups, record, bytes))
        return false;
    if (c.caller.uid == inode->attr.uid)
        return true;
    const size_t most =
        most_checks(t, inode, t->level >= LEVEL_EXPIRY_OF_MANY_NAMES ? inode->attr.nlink : 1);
    /* An O_TMPFILE has no directory that could give another user the right. */
    return inode->attr.nlink > 0 && inode->attr.nlink <= most &&
           apply_may_remove(t, &c.caller, inode) == 0 &&
           find_closed_above(t, &c.caller, inode, c.ino, most) == 0;
}
