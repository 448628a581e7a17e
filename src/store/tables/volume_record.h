/* SPDX-License-Identifier: MIT */
/*
 * volume_record.h - what one entry has done to one volume, as bytes. Little-endian:
 *
 *     u8 version  u32 volume  u64 previous  u64 index  u64 stamp
 *     u64 bytes  u64 files  u64 marks  u64 quota_bytes  u64 quota_files      the row afterwards
 *
 * and then the effects, in order:
 *
 *     u8 kind  u8 flags  u64 node  u64 numbers[by kind]  u8 length, name  u32 length, data
 *
 * The volume's root is inode 1 throughout. Records go from members to clients of other releases,
 * which know only this version and these effects: see LEVEL_FEED (old_levels.h).
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_STORE_TABLES_VOLUME_RECORD_H
#define RAFTFS_STORE_TABLES_VOLUME_RECORD_H

#include "base/array.h"
#include "base/bytes.h"
#include "store/tables/inode.h"
#include "store/tables/tree.h"

/* With their numbers, of which the first is always an inode. */
enum effect_kind {
    EFFECT_ADD = 1,      /* the fields of its row */
    EFFECT_UPDATE,       /* likewise */
    EFFECT_DELETE,       /* with all that is its own */
    EFFECT_EXPIRED,      /* that deletion was an expiry */
    EFFECT_WRITE,        /* offset; data */
    EFFECT_RESIZE,       /* size */
    EFFECT_PUNCH,        /* from, to */
    EFFECT_SET_XATTR,    /* name, data */
    EFFECT_REMOVE_XATTR, /* name */
    EFFECT_LINK,         /* parent, cookie; name */
    EFFECT_UNLINK,       /* parent; name */
    EFFECT_RENAME,       /* the parent, new parent, cookie, whether it exchanges; name, new name */
    EFFECT_EMPTIED,      /* these four as in change_set.h */
    EFFECT_CLASSIFY,     /* kind */
    EFFECT_CLOSE,
    EFFECT_UNCLOSED,    /* kind */
    EFFECT_REWRITE_END, /* whether it is removed, the next session */
    EFFECT_KINDS
};

enum effect_flags {
    EFFECT_STEP = 1 << 0,    /* of a transaction, so its node's kernel has not seen it */
    EFFECT_PARTIAL = 1 << 1, /* as store_change.partial */

    /* From LEVEL_LATE_TRUNCATIONS on. They change no row, and clients of 0.9.0 ignore them. */
    EFFECT_SWAP = 1 << 2,  /* as store_change.is_swap */
    EFFECT_PARTS = 1 << 3, /* of a row, which lacks store_attr.has_parts */
};

/* Pointers are borrowed. */
struct effect {
    enum effect_kind kind;
    uint8_t flags;
    uint64_t node; /* as store_change.node */
    uint64_t numbers[TREE_INODE_FIELDS];
    struct name name;
    const void *data;
    uint32_t data_bytes;
};

struct volume_record {
    uint64_t previous;
    int64_t stamp;
    struct store_volume volume; /* `changed` is the entry's index */
};

void volume_record_put(struct array *out, const struct volume_record *record);
void volume_record_put_effect(struct array *out, const struct effect *effect);

/* False: it is malformed, or of another version. */
bool volume_record_get(struct bytes_reader *r, struct volume_record *record);
bool volume_record_get_effect(struct bytes_reader *r, struct effect *effect);

/* About the most that a record adds to a replica: a write also stores its chunk's start. */
uint64_t volume_record_growth(struct bytes_reader record);

/* An inode number, and an inode, as the volume's clients know it. */
uint64_t volume_record_ino(const struct store_volume *volume, uint64_t ino);
void volume_record_inode(const struct store_volume *volume, struct inode *inode);

#endif
