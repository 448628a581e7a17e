/* SPDX-License-Identifier: MIT */
#include "node/status/health_watch.h"

#include <ctype.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/memory.h"
#include "node/node_state.h"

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

void health_watch_note(struct node *n, const char *line)
{
    struct mount *mount = n->mount;
    uint32_t gist = gist_of(line);
    if (mount && gist != n->health_watch.gist)
        mount_health_changed(mount);
    n->health_watch.gist = gist;
}

uint32_t health_watch_check(struct node *n)
{
    char line[HEALTH_BYTES];
    struct raft_driver_status *raft = node_raft_status(n);
    node_health(n, raft, line);
    memory_free(raft);
    return n->health_watch.gist;
}

void health_watch_pump(struct node *n, uint64_t now_us)
{
    if (now_us < n->health_watch.due_us || !n->mount || n->stopping)
        return;
    n->health_watch.due_us = now_us + EVERY_US;
    health_watch_check(n);
}
