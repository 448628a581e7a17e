/* SPDX-License-Identifier: MIT */
#include "fuse/request/op_stats.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stddef.h>

#include "base/clock.h"
#include "base/report.h"

enum { SLOW_US = 100 * 1000 };

static const char *const operations[OP_STATS_OPCODES] = {
    [FUSE_LOOKUP] = "lookup",
    [FUSE_GETATTR] = "getattr",
    [FUSE_SETATTR] = "setattr",
    [FUSE_READLINK] = "readlink",
    [FUSE_SYMLINK] = "symlink",
    [FUSE_MKNOD] = "mknod",
    [FUSE_MKDIR] = "mkdir",
    [FUSE_UNLINK] = "unlink",
    [FUSE_RMDIR] = "rmdir",
    [FUSE_RENAME] = "rename",
    [FUSE_LINK] = "link",
    [FUSE_OPEN] = "open",
    [FUSE_READ] = "read",
    [FUSE_WRITE] = "write",
    [FUSE_FSYNC] = "fsync",
    [FUSE_SETXATTR] = "setxattr",
    [FUSE_GETXATTR] = "getxattr",
    [FUSE_LISTXATTR] = "listxattr",
    [FUSE_REMOVEXATTR] = "removexattr",
    [FUSE_FLUSH] = "flush",
    [FUSE_OPENDIR] = "opendir",
    [FUSE_READDIR] = "readdir",
    [FUSE_FSYNCDIR] = "fsyncdir",
    [FUSE_GETLK] = "getlk",
    [FUSE_SETLK] = "setlk",
    [FUSE_SETLKW] = "setlkw",
    [FUSE_ACCESS] = "access",
    [FUSE_CREATE] = "create",
    [FUSE_FALLOCATE] = "fallocate",
    [FUSE_READDIRPLUS] = "readdirplus",
    [FUSE_LSEEK] = "lseek",
    [FUSE_COPY_FILE_RANGE] = "copy_file_range",
};

static const struct {
    const char *name;
    int status;
} failures[OP_STATS_FAILURES] = {
    [OP_STATS_EIO] = {"EIO", -EIO},
    [OP_STATS_ENOSPC] = {"ENOSPC", -ENOSPC},
    [OP_STATS_EROFS] = {"EROFS", -EROFS},
    [OP_STATS_ETIMEDOUT] = {"ETIMEDOUT", -ETIMEDOUT},
};

void op_stats_add(struct op_stats *t, uint32_t opcode, uint64_t since_us)
{
    if (opcode == FUSE_RENAME2)
        opcode = FUSE_RENAME;
    if (!op_stats_operation_name(opcode))
        return;
    uint64_t took_us = clock_mono_us() - since_us;
    histogram_add(&t->took[opcode], took_us);
    if (took_us >= SLOW_US)
        report_debug("slow request: %s took %ju ms", operations[opcode], (uintmax_t)took_us / 1000);
}

void op_stats_status(struct op_stats *t, int status)
{
    for (int i = 0; status < 0 && i < OP_STATS_FAILURES; i++)
        t->failures[i] += failures[i].status == status;
}

const char *op_stats_operation_name(uint32_t opcode)
{
    return opcode < OP_STATS_OPCODES ? operations[opcode] : NULL;
}

const char *op_stats_failure_name(enum op_stats_failure failure)
{
    return failures[failure].name;
}
