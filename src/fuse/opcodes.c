/* SPDX-License-Identifier: MIT */
#include "fuse/opcodes.h"

#include <linux/fuse.h>
#include <stddef.h>

#define AT(body, field) (sizeof(struct fuse_in_header) + offsetof(struct body, field))

enum { OPCODE_STATX = 52 }; /* headers before Linux 6.6 lack it */

const struct opcode opcode_table[OPCODE_COUNT] = {
    [FUSE_LOOKUP] = {.name = "lookup", .reads = OPCODE_READS_METADATA, .is_repeatable = true},
    [FUSE_FORGET] = {.has_no_reply = true},
    [FUSE_BATCH_FORGET] = {.has_no_reply = true},
    [FUSE_GETATTR] = {.name = "getattr",
                      .reads = OPCODE_READS_METADATA,
                      .handle_at = AT(fuse_getattr_in, fh),
                      .is_repeatable = true},
    [OPCODE_STATX] = {.is_repeatable = true},
    [FUSE_ACCESS] = {.name = "access"},
    [FUSE_READLINK] = {.name = "readlink", .reads = OPCODE_READS_CONTENT, .is_repeatable = true},
    [FUSE_STATFS] = {.is_repeatable = true, .holds_no_lock = true},
    [FUSE_GETXATTR] = {.name = "getxattr", .reads = OPCODE_READS_METADATA, .is_repeatable = true},
    [FUSE_LISTXATTR] = {.name = "listxattr", .reads = OPCODE_READS_METADATA, .is_repeatable = true},

    [FUSE_OPENDIR] = {.name = "opendir",
                      .reads = OPCODE_READS_METADATA,
                      .follows_walk = true,
                      .is_repeatable = true,
                      .holds_no_lock = true},
    [FUSE_READDIR] = {.name = "readdir", .reads = OPCODE_READS_CONTENT, .is_repeatable = true},
    [FUSE_READDIRPLUS] = {.name = "readdirplus",
                          .reads = OPCODE_READS_CONTENT,
                          .is_repeatable = true},
    [FUSE_FSYNCDIR] = {.name = "fsyncdir", .is_repeatable = true},
    [FUSE_RELEASEDIR] = {.is_repeatable = true, .holds_no_lock = true},

    [FUSE_CREATE] = {.name = "create", .follows_walk = true},
    [FUSE_MKNOD] = {.name = "mknod", .follows_walk = true},
    [FUSE_MKDIR] = {.name = "mkdir", .follows_walk = true},
    [FUSE_SYMLINK] = {.name = "symlink", .follows_walk = true},
    [FUSE_LINK] = {.name = "link",
                   .other_node_at = AT(fuse_link_in, oldnodeid),
                   .follows_walk = true},
    [FUSE_UNLINK] = {.name = "unlink", .follows_walk = true, .removes_name = true},
    [FUSE_RMDIR] = {.name = "rmdir", .follows_walk = true, .removes_name = true},
    [FUSE_RENAME] = {.name = "rename",
                     .other_node_at = AT(fuse_rename_in, newdir),
                     .follows_walk = true,
                     .removes_name = true},
    [FUSE_RENAME2] = {.name = "rename",
                      .other_node_at = AT(fuse_rename2_in, newdir),
                      .follows_walk = true,
                      .removes_name = true},
    [FUSE_SETATTR] = {.name = "setattr",
                      .handle_at = AT(fuse_setattr_in, fh),
                      .follows_walk = true},
    [FUSE_SETXATTR] = {.name = "setxattr", .follows_walk = true},
    [FUSE_REMOVEXATTR] = {.name = "removexattr", .follows_walk = true},

    [FUSE_OPEN] = {.name = "open",
                   .reads = OPCODE_READS_METADATA,
                   .follows_walk = true,
                   .is_repeatable = true},
    [FUSE_READ] = {.name = "read",
                   .reads = OPCODE_READS_CONTENT,
                   .handle_at = AT(fuse_read_in, fh),
                   .is_repeatable = true},
    [FUSE_WRITE] = {.name = "write", .handle_at = AT(fuse_write_in, fh)},
    [FUSE_COPY_FILE_RANGE] = {.name = "copy_file_range",
                              .reads = OPCODE_READS_CONTENT,
                              .handle_at = AT(fuse_copy_file_range_in, fh_in),
                              .other_node_at = AT(fuse_copy_file_range_in, nodeid_out)},
    [FUSE_FALLOCATE] = {.name = "fallocate", .handle_at = AT(fuse_fallocate_in, fh)},
    [FUSE_LSEEK] = {.name = "lseek",
                    .reads = OPCODE_READS_CONTENT,
                    .handle_at = AT(fuse_lseek_in, fh),
                    .is_repeatable = true},
    [FUSE_IOCTL] = {.handle_at = AT(fuse_ioctl_in, fh), .is_repeatable = true},
    [FUSE_POLL] = {.handle_at = AT(fuse_poll_in, fh), .is_repeatable = true, .holds_no_lock = true},
    [FUSE_FSYNC] = {.name = "fsync", .handle_at = AT(fuse_fsync_in, fh), .is_repeatable = true},
    [FUSE_FLUSH] = {.name = "flush",
                    .handle_at = AT(fuse_flush_in, fh),
                    .is_repeatable = true,
                    .holds_no_lock = true},
    [FUSE_RELEASE] = {.handle_at = AT(fuse_release_in, fh),
                      .is_repeatable = true,
                      .holds_no_lock = true},

    [FUSE_GETLK] = {.name = "getlk",
                    .handle_at = AT(fuse_lk_in, fh),
                    .is_repeatable = true,
                    .holds_no_lock = true},
    [FUSE_SETLK] = {.name = "setlk",
                    .handle_at = AT(fuse_lk_in, fh),
                    .is_repeatable = true,
                    .holds_no_lock = true},
    [FUSE_SETLKW] = {.name = "setlkw",
                     .handle_at = AT(fuse_lk_in, fh),
                     .is_repeatable = true,
                     .holds_no_lock = true},
    [FUSE_INTERRUPT] = {.has_no_reply = true},
};

const char *opcode_name(uint32_t number)
{
    const char *name = opcode_of(number)->name;
    return name ? name : "other";
}
