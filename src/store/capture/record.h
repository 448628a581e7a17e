/* SPDX-License-Identifier: MIT */
/*
 * record.h - one change of one path, as history keeps it.
 *
 * capture.h makes records, and node/history/ stores them in the same encoding: the head as it is in
 * memory, then its variable parts. They never leave the node. A change of the layout needs another
 * format number in node/history/archive.c.
 *
 * Pure; any thread.
 */
#ifndef RAFTFS_STORE_CAPTURE_RECORD_H
#define RAFTFS_STORE_CAPTURE_RECORD_H

#include "base/array.h"
#include "base/bytes.h"
#include "store/apply/command.h"

enum record_kind {
    RECORD_CREATE = 1,
    RECORD_WRITE, /* a whole value */
    RECORD_APPEND,
    RECORD_IN_PLACE,
    RECORD_ATTRIB,
    RECORD_DELETE,
    RECORD_EXPIRE,
    RECORD_MOVED_FROM, /* MOVED_TO follows */
    RECORD_MOVED_TO,
    RECORD_EXCHANGE, /* two of them */
    RECORD_FORGET,
    RECORD_DROPPED, /* stands for the path's evicted records */
    RECORD_GAP,     /* the entries from `first` to `index` were not recorded */
    RECORD_VALUE,   /* the content of `before`, which the next record replaces */
    RECORD_AUTHOR,  /* `path` is the name of `node` */
};

enum record_flags {
    RECORD_CONTINUES = 1 << 0,   /* part of a rewrite that an earlier record has started */
    RECORD_MARKED = 1 << 1,      /* and readers were still waiting for that */
    RECORD_TORN = 1 << 2,        /* merged from changes between which readers saw other values */
    RECORD_SUBTREE = 1 << 3,     /* it concerns all paths below, too */
    RECORD_SECOND = 1 << 4,      /* of the two records of a rename */
    RECORD_TRANSACTION = 1 << 5, /* a step of one */
    RECORD_FILLS = 1 << 6,       /* a whole value for an empty file whose rewrite is still open */
    RECORD_DELETED = 1 << 7,     /* a RECORD_VALUE whose file is deleted, not replaced */
    RECORD_SAME_SIZE = 1 << 8, /* its first change has truncated the file to the size that it had */
    RECORD_LABELED = 1 << 9,   /* a label follows its paths; set by record_append() */
    RECORD_ONLY_VALUES = 1 << 10, /* a RECORD_FORGET that has kept the records */
};

#define RECORD_NO_USER COMMAND_NO_USER

/* What a path stands for. The inode and revision identify the content. */
struct record_version {
    uint64_t ino;
    uint64_t revision;
    uint64_t size_bytes;
    uint32_t mode; /* 0: the path does not exist */
    uint32_t uid;
    uint32_t gid;
    uint32_t data_bytes;  /* size_bytes if the content is in the record, else 0 */
    uint32_t xattr_bytes; /* each: the name, a NUL, the value's size as u32, the value */
    uint32_t lacks_xattrs;
};

struct record_head {
    uint64_t seq;   /* its place in this node's history */
    uint64_t first; /* the indexes of the first and last change that it stands for */
    uint64_t index;
    int64_t first_ns; /* the time of the first */
    int64_t time_ns;  /* and of the last */
    uint64_t node;    /* an incarnation; 0: none */
    uint32_t uid;
    uint32_t count; /* of changes */
    uint16_t kind;
    uint16_t flags;
    uint16_t path_bytes; /* with the NUL; set by record_append() */
    uint16_t other_bytes;
    struct record_version before;
    struct record_version after;
};

struct record_parts {
    const void *data;
    const void *xattrs;
};

/* Pointers are borrowed. */
struct record {
    struct record_head head;
    const char *path;  /* "/a/b"; the root is "" */
    const char *other; /* the other end of a rename; else "" or NULL */
    const char *label; /* of its transaction (formats/label.h); else "" or NULL */
    struct record_parts before;
    struct record_parts after;
};

/* The record must not point into `out`. */
void record_append(struct array *out, const struct record *record);

/* False at the end, or if the bytes are no record; then `in` is bad. */
bool record_next(struct bytes_reader *in, struct record *record);

/* Decodes each record of a struct array into `*record`. */
#define record_for_each(record, array)                                          \
    for (struct bytes_reader in_ = bytes_reader((array)->data, (array)->bytes); \
         record_next(&in_, record);)

/* Takes the next extended attribute of a version. False at the end. */
bool record_next_xattr(struct bytes_reader *in, const char **name, const void **value,
                       size_t *value_bytes);

/* Adds one, and returns the space for its value. */
void *record_add_xattr(struct array *xattrs, const char *name, size_t name_bytes,
                       size_t value_bytes);

static inline bool record_has_data(const struct record_version *version)
{
    return version->data_bytes == version->size_bytes;
}

#endif
