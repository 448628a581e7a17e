/* SPDX-License-Identifier: MIT */
#include "kernel/request_text.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

enum { MOST_FIELDS = 8 };

struct field {
    const char *name;
    size_t offset, bytes;
    bool is_hex;
};

struct layout {
    const char *opcode;
    size_t names_at; /* the size of the fixed arguments */
    int names;       /* strings that follow them */
    struct field fields[MOST_FIELDS];
};

/* NOLINTBEGIN(bugprone-macro-parentheses): a type and a member cannot have any */
#define FIELD(name, type, member, is_hex)                                               \
    {                                                                                   \
        name, offsetof(struct type, member), sizeof(((struct type *)0)->member), is_hex \
    }
/* NOLINTEND(bugprone-macro-parentheses) */
#define NUMBER(type, member) FIELD(#member, type, member, false)
#define BITS(type, member)   FIELD(#member, type, member, true)
#define OWNER(type)          FIELD("owner", type, lock_owner, true)

#define READ_FIELDS                                                                     \
    NUMBER(fuse_read_in, fh), NUMBER(fuse_read_in, offset), NUMBER(fuse_read_in, size), \
        BITS(fuse_read_in, read_flags), OWNER(fuse_read_in), BITS(fuse_read_in, flags)
#define LOCK_FIELDS                                                                               \
    NUMBER(fuse_lk_in, fh), BITS(fuse_lk_in, owner), FIELD("start", fuse_lk_in, lk.start, false), \
        FIELD("end", fuse_lk_in, lk.end, true), FIELD("type", fuse_lk_in, lk.type, false),        \
        FIELD("process", fuse_lk_in, lk.pid, false), BITS(fuse_lk_in, lk_flags)
#define RELEASE_FIELDS                                         \
    NUMBER(fuse_release_in, fh), BITS(fuse_release_in, flags), \
        BITS(fuse_release_in, release_flags), OWNER(fuse_release_in)
#define FSYNC_FIELDS NUMBER(fuse_fsync_in, fh), BITS(fuse_fsync_in, fsync_flags)

static const struct layout layouts[] = {
    [FUSE_INIT] = {.opcode = "INIT"},
    [FUSE_LOOKUP] = {"LOOKUP", .names = 1},
    [FUSE_FORGET] = {"FORGET", .fields = {NUMBER(fuse_forget_in, nlookup)}},
    [FUSE_BATCH_FORGET] = {"BATCH_FORGET", .fields = {NUMBER(fuse_batch_forget_in, count)}},
    [FUSE_INTERRUPT] = {"INTERRUPT", .fields = {NUMBER(fuse_interrupt_in, unique)}},
    [FUSE_GETATTR] = {"GETATTR", .fields = {BITS(fuse_getattr_in, getattr_flags),
                                            NUMBER(fuse_getattr_in, fh)}},
    [FUSE_SETATTR] = {"SETATTR",
                      .fields = {BITS(fuse_setattr_in, valid), NUMBER(fuse_setattr_in, fh),
                                 NUMBER(fuse_setattr_in, size), OWNER(fuse_setattr_in),
                                 BITS(fuse_setattr_in, mode),
                                 FIELD("user", fuse_setattr_in, uid, false),
                                 FIELD("group", fuse_setattr_in, gid, false)}},
    [FUSE_READLINK] = {.opcode = "READLINK"},
    [FUSE_STATFS] = {.opcode = "STATFS"},
    [FUSE_SYMLINK] = {"SYMLINK", .names = 2},
    [FUSE_MKDIR] = {"MKDIR",
                    sizeof(struct fuse_mkdir_in),
                    1,
                    {BITS(fuse_mkdir_in, mode), BITS(fuse_mkdir_in, umask)}},
    [FUSE_UNLINK] = {"UNLINK", .names = 1},
    [FUSE_RMDIR] = {"RMDIR", .names = 1},
    [FUSE_RENAME] = {"RENAME", sizeof(struct fuse_rename_in), 2, {BITS(fuse_rename_in, newdir)}},
    [FUSE_RENAME2] = {"RENAME2",
                      sizeof(struct fuse_rename2_in),
                      2,
                      {BITS(fuse_rename2_in, newdir), BITS(fuse_rename2_in, flags)}},
    [FUSE_LINK] = {"LINK", sizeof(struct fuse_link_in), 1, {BITS(fuse_link_in, oldnodeid)}},
    [FUSE_OPEN] = {"OPEN", .fields = {BITS(fuse_open_in, flags), BITS(fuse_open_in, open_flags)}},
    [FUSE_OPENDIR] = {"OPENDIR", .fields = {BITS(fuse_open_in, flags)}},
    [FUSE_CREATE] = {"CREATE",
                     sizeof(struct fuse_create_in),
                     1,
                     {BITS(fuse_create_in, flags), BITS(fuse_create_in, mode),
                      BITS(fuse_create_in, umask), BITS(fuse_create_in, open_flags)}},
    [FUSE_READ] = {"READ", .fields = {READ_FIELDS}},
    [FUSE_READDIR] = {"READDIR", .fields = {READ_FIELDS}},
    [FUSE_READDIRPLUS] = {"READDIRPLUS", .fields = {READ_FIELDS}},
    [FUSE_WRITE] = {"WRITE",
                    .fields = {NUMBER(fuse_write_in, fh), NUMBER(fuse_write_in, offset),
                               NUMBER(fuse_write_in, size), BITS(fuse_write_in, write_flags),
                               OWNER(fuse_write_in), BITS(fuse_write_in, flags)}},
    [FUSE_FALLOCATE] = {"FALLOCATE",
                        .fields = {NUMBER(fuse_fallocate_in, fh), NUMBER(fuse_fallocate_in, offset),
                                   NUMBER(fuse_fallocate_in, length)}},
    [FUSE_COPY_FILE_RANGE] = {"COPY_FILE_RANGE",
                              .fields = {NUMBER(fuse_copy_file_range_in, off_in),
                                         NUMBER(fuse_copy_file_range_in, off_out),
                                         NUMBER(fuse_copy_file_range_in, len)}},
    [FUSE_FLUSH] = {"FLUSH", .fields = {NUMBER(fuse_flush_in, fh), OWNER(fuse_flush_in)}},
    [FUSE_RELEASE] = {"RELEASE", .fields = {RELEASE_FIELDS}},
    [FUSE_RELEASEDIR] = {"RELEASEDIR", .fields = {RELEASE_FIELDS}},
    [FUSE_FSYNC] = {"FSYNC", .fields = {FSYNC_FIELDS}},
    [FUSE_FSYNCDIR] = {"FSYNCDIR", .fields = {FSYNC_FIELDS}},
    [FUSE_SETXATTR] = {"SETXATTR",
                       FUSE_COMPAT_SETXATTR_IN_SIZE,
                       1,
                       {NUMBER(fuse_setxattr_in, size), BITS(fuse_setxattr_in, flags)}},
    [FUSE_GETXATTR] = {"GETXATTR",
                       sizeof(struct fuse_getxattr_in),
                       1,
                       {NUMBER(fuse_getxattr_in, size)}},
    [FUSE_REMOVEXATTR] = {"REMOVEXATTR", .names = 1},
    [FUSE_GETLK] = {"GETLK", .fields = {LOCK_FIELDS}},
    [FUSE_SETLK] = {"SETLK", .fields = {LOCK_FIELDS}},
    [FUSE_SETLKW] = {"SETLKW", .fields = {LOCK_FIELDS}},
};

static const struct layout *layout_of(uint32_t opcode)
{
    static const struct layout other = {.opcode = "OTHER"};
    const bool is_known = opcode < sizeof(layouts) / sizeof(layouts[0]) && layouts[opcode].opcode;
    return is_known ? &layouts[opcode] : &other;
}

const char *kernel_opcode_name(uint32_t opcode)
{
    return layout_of(opcode)->opcode;
}

static uint64_t value_of(const struct field *field, const char *arguments)
{
    uint32_t narrow;
    uint64_t wide;
    memcpy(field->bytes == sizeof(wide) ? (void *)&wide : &narrow, arguments + field->offset,
           field->bytes);
    return field->bytes == sizeof(wide) ? wide : narrow;
}

const char *request_text(const struct fuse_in_header *in, char text[REQUEST_TEXT_BYTES])
{
    const struct layout *layout = layout_of(in->opcode);
    const char *arguments = (const char *)(in + 1);
    int at = sprintf(text, "%s node=%#" PRIx64 " pid=%u uid=%u", layout->opcode, in->nodeid,
                     in->pid, in->uid);
    for (const struct field *field = layout->fields; field->name; field++)
        at += sprintf(text + at, field->is_hex ? " %s=%#" PRIx64 : " %s=%" PRIu64, field->name,
                      value_of(field, arguments));
    const char *name = arguments + layout->names_at;
    for (int i = 0; i < layout->names; i++) {
        at += sprintf(text + at, " %s=%.255s", i ? "to" : "name", name);
        name += strlen(name) + 1;
    }
    return text;
}
