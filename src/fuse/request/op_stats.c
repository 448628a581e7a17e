/* SPDX-License-Identifier: MIT */
#include "fuse/request/op_stats.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stddef.h>

#include "base/clock.h"
#include "base/report.h"

enum { SLOW_US = 100 * 1000 };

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
    if (!opcode_of(opcode)->name)
        return;
    uint64_t took_us = clock_mono_us() - since_us;
    histogram_add(&t->took[opcode], took_us);
    if (took_us >= SLOW_US)
        report_debug("slow request: %s took %ju ms", opcode_name(opcode),
                     (uintmax_t)took_us / 1000);
}

void op_stats_status(struct op_stats *t, int status)
{
    for (int i = 0; status < 0 && i < OP_STATS_FAILURES; i++)
        t->failures[i] += failures[i].status == status;
}

const char *op_stats_failure_name(enum op_stats_failure failure)
{
    return failures[failure].name;
}
