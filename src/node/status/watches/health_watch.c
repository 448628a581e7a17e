/* SPDX-License-Identifier: MIT */
#include "node/status/watches/health_watch.h"

#include <ctype.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/memory.h"
#include "node/node_state.h"
#include "node/status/health_facts.h"
#include "node/status/status_state.h"

enum { EVERY_US = 1000 * 1000 };

/* Skips the words that begin with a digit. Other digits count, as in a member's name. */
static uint32_t gist_of(const char *line)
{
    uint32_t gist = 0;
    while (*line) {
        size_t bytes = strcspn(line, " ");
        if (!isdigit((unsigned char)*line))
            gist = crc32c(gist, line, bytes);
        line += bytes + (line[bytes] == ' ');
    }
    return gist;
}

void health_watch_line(struct node *n, const struct raft_driver_status *raft, struct health *out)
{
    health_facts_describe(n, raft, out);
    struct mount *mount = n->mount;
    uint32_t gist = gist_of(out->line);
    if (mount && gist != n->status->health.gist)
        mount_health_changed(mount);
    n->status->health.gist = gist;
}

uint32_t health_watch_check(struct node *n)
{
    struct health health;
    struct raft_driver_status *raft = node_raft_status(n);
    health_watch_line(n, raft, &health);
    memory_free(raft);
    return n->status->health.gist;
}

void health_watch_pump(struct node *n, uint64_t now_us)
{
    if (now_us < n->status->health.due_us || !n->mount || n->stopping)
        return;
    n->status->health.due_us = now_us + EVERY_US;
    health_watch_check(n);
}
