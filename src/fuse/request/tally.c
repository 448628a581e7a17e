/* SPDX-License-Identifier: MIT */
#include "fuse/request/tally.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stddef.h>

#include "base/clock.h"
#include "base/report.h"

enum { SLOW_US = 100 * 1000 };

static const char *const operations[TALLY_OPCODES] = {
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
} failures[TALLY_FAILURES] = {
    [TALLY_EIO] = {"EIO", -EIO},
    [TALLY_ENOSPC] = {"ENOSPC", -ENOSPC},
    [TALLY_EROFS] = {"EROFS", -EROFS},
    [TALLY_ETIMEDOUT] = {"ETIMEDOUT", -ETIMEDOUT},
};

void tally_add(struct tally *t, uint32_t opcode, uint64_t since_us)
{
    if (opcode == FUSE_RENAME2)
        opcode = FUSE_RENAME;
    if (!tally_operation_name(opcode))
        return;
    uint64_t took_us = clock_mono_us() - since_us;
    histogram_add(&t->took[opcode], took_us);
    if (took_us >= SLOW_US)
        report_debug("slow request: %s took %ju ms", operations[opcode], (uintmax_t)took_us / 1000);
}

void tally_status(struct tally *t, int status)
{
    for (int i = 0; status < 0 && i < TALLY_FAILURES; i++)
        t->failures[i] += failures[i].status == status;
}

const char *tally_operation_name(uint32_t opcode)
{
    return opcode < TALLY_OPCODES ? operations[opcode] : NULL;
}

const char *tally_failure_name(enum tally_failure failure)
{
    return failures[failure].name;
}
