/* SPDX-License-Identifier: MIT */
#include "ctl/deploy/unkept.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/escape.h"
#include "ctl/paths.h"

enum {
    DEFAULT_LIMIT_BYTES = 64 * 1024 * 1024,
    QUEUE_BYTES = 32 * 1024 * 1024, /* of values that the node has yet to write down */
    TEXT_BYTES = ESCAPE_BYTES * CTL_PATH_BYTES + 256,
};

static uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* That of this node's history. Version 0.3.0 does not say. */
static uint64_t read_limit(const struct ctl *ctl)
{
    static const char metric[] = "raftfs_history_limit_bytes{";
    char line[1024];
    uint64_t bytes = DEFAULT_LIMIT_BYTES;
    int fd = ctl_open(ctl, ".raft/metrics", O_RDONLY);
    FILE *metrics = fd < 0 ? NULL : fdopen(fd, "r");
    while (metrics && fgets(line, sizeof(line), metrics))
        if (strncmp(line, metric, strlen(metric)) == 0 && strrchr(line, ' '))
            bytes = strtoull(strrchr(line, ' '), NULL, 10);
    if (metrics)
        fclose(metrics);
    else if (fd >= 0)
        close(fd);
    return bytes;
}

const char *unkept_describe(const struct ctl *ctl, const struct deploy *plan)
{
    static char text[TEXT_BYTES];
    uint64_t limit = read_limit(ctl), all_bytes = 0, first_bytes = 0;
    const char *first = NULL, *special = NULL;
    size_t count = 0;
    for (const struct deploy_change *c = plan->changes; c < plan->changes + plan->change_count;
         c++) {
        if (!c->old_mode || S_ISDIR(c->old_mode) || S_ISLNK(c->old_mode))
            continue;
        special = S_ISREG(c->old_mode) ? special : c->key;
        uint64_t bytes = c->old_bytes;
        all_bytes += bytes;
        if (bytes > min_of(HISTORY_KEPT_BYTES, limit / 4) && count++ == 0) {
            first = c->key;
            first_bytes = bytes;
        }
    }
    char others[64] = "";
    if (count > 1)
        snprintf(others, sizeof(others), " and of %zu more", count - 1);
    if (first)
        snprintf(text, TEXT_BYTES,
                 "destroys the content of /%s (%" PRIu64 " bytes)%s for good: it is too "
                 "large for the history",
                 paths_shown(first), first_bytes, others);
    else if (all_bytes > min_of(QUEUE_BYTES, limit / 8 * 3))
        snprintf(text, TEXT_BYTES,
                 "replaces or deletes %" PRIu64 " bytes, more than the history is sure to keep",
                 all_bytes);
    else if (special)
        snprintf(text, TEXT_BYTES,
                 "destroys /%s for good: a FIFO, socket or device cannot be restored",
                 paths_shown(special));
    else
        return NULL;
    return text;
}
