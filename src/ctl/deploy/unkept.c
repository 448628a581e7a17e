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
#include "base/number.h"
#include "ctl/paths.h"
#include "ctl/question.h"
#include "ctl/status_file.h"

/* The limits are those of store/capture/ and node/history/. */
enum {
    DEFAULT_LIMIT_BYTES = 64 * 1024 * 1024,
    QUEUE_BYTES = 32 * 1024 * 1024, /* of values that the node has yet to write down */
    SURE_BYTES = 5 * 1024 * 1024,   /* of values that it reads at once, however slow its disk is */
    RECORD_BYTES = 128,             /* about what a change takes, besides its path and values */
    INLINE_BYTES = 1024,            /* a value up to this size is also saved when it is written */
    MOST_XATTRS = 64,
    MOST_XATTR_BYTES = 128 * 1024,
    NAMED_LOSSES = 20,
    TEXT_BYTES = ESCAPE_BYTES * CTL_PATH_BYTES + 256,
};

bool unkept_has_history(const struct ctl *ctl)
{
    static struct facts facts;
    return status_file_load(ctl, ".status", &facts) == 0 &&
           strcmp(facts_get(&facts, "history"), "on") == 0;
}

/* That of this node's history, or the default if it keeps none. */
static uint64_t read_limit(const struct ctl *ctl)
{
    static const char metric[] = "raftfs_history_limit_bytes{";
    char line[1024];
    uint64_t bytes = DEFAULT_LIMIT_BYTES;
    int fd = unkept_has_history(ctl) ? ctl_open(ctl, ".raft/metrics", O_RDONLY) : -1;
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

static bool is_too_large(const struct deploy_change *c, uint64_t limit)
{
    return S_ISREG(c->old_mode) && c->old_bytes > min_of(HISTORY_KEPT_BYTES, limit / 4);
}

/* Why undo cannot restore what the change replaces; NULL if it can. */
static const char *find_reason(const struct deploy_change *c, uint64_t limit)
{
    if (is_too_large(c, limit))
        return "it is too large for the history";
    if (c->old_mode && !S_ISREG(c->old_mode) && !S_ISDIR(c->old_mode) && !S_ISLNK(c->old_mode))
        return "a FIFO, socket or device cannot be restored";
    if (c->old_xattr_count > MOST_XATTRS || c->old_xattr_bytes > MOST_XATTR_BYTES)
        return "its extended attributes are too many or too large for the history";
    return NULL;
}

static const char *describe_loss(const struct deploy_change *c, uint64_t limit, size_t others)
{
    static char text[TEXT_BYTES];
    char size[32] = "", more[64] = "";
    if (is_too_large(c, limit))
        snprintf(size, sizeof(size), " (%" PRIu64 " bytes)", c->old_bytes);
    if (others)
        snprintf(more, sizeof(more), "; and %zu more", others);
    snprintf(text, sizeof(text), "destroys the %s of /%s%s for good: %s%s",
             *size ? "content" : "old version", *c->key ? paths_shown(c->key) : "", size,
             find_reason(c, limit), more);
    return text;
}

/* NULL if the history has space and time for the changes that it can keep at all. */
static const char *describe_excess(const struct deploy *plan, size_t count, uint64_t limit)
{
    static char text[192];
    uint64_t bytes = 0, read_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        const struct deploy_change *c = &plan->changes[i];
        bytes += RECORD_BYTES + strlen(c->key) + (c->bytes <= INLINE_BYTES ? c->bytes : 0);
        if (find_reason(c, limit))
            continue;
        uint64_t old_bytes = S_ISDIR(c->old_mode) ? 0 : c->old_bytes;
        bytes += old_bytes + c->old_xattr_bytes;
        read_bytes += old_bytes > INLINE_BYTES ? old_bytes : 0;
    }
    if (bytes > min_of(QUEUE_BYTES, limit / 8 * 3))
        snprintf(text, sizeof(text),
                 "needs about %" PRIu64 " bytes of history, more than the history is sure to keep",
                 bytes);
    else if (read_bytes > SURE_BYTES)
        snprintf(text, sizeof(text),
                 "replaces or deletes %" PRIu64
                 " bytes; on a slow disk the history is sure to keep "
                 "only %d MiB, so a later undo may be incomplete",
                 read_bytes, SURE_BYTES >> 20);
    else
        return NULL;
    return text;
}

struct unkept unkept_find(const struct ctl *ctl, const struct deploy *plan, size_t count)
{
    uint64_t limit = read_limit(ctl);
    const struct deploy_change *first = NULL;
    size_t losses = 0;
    for (size_t i = 0; i < count; i++)
        if (find_reason(&plan->changes[i], limit) && losses++ == 0)
            first = &plan->changes[i];
    if (first)
        return (struct unkept){describe_loss(first, limit, losses - 1), true};
    return (struct unkept){describe_excess(plan, count, limit), false};
}

void unkept_warn(const struct ctl *ctl, const struct deploy *plan)
{
    size_t losses = 0;
    bool replaces = false;
    for (size_t i = 0; i < plan->change_count; i++)
        replaces |= plan->changes[i].old_links != 0;
    if (!replaces)
        return;
    uint64_t limit = read_limit(ctl);
    for (size_t i = 0; i < plan->change_count; i++)
        if (find_reason(&plan->changes[i], limit) && losses++ < NAMED_LOSSES)
            question_warn(ctl, "%s %s", ctl->command, describe_loss(&plan->changes[i], limit, 0));
    if (losses > NAMED_LOSSES)
        question_warn(ctl, "%s destroys %zu more for good", ctl->command, losses - NAMED_LOSSES);
    const char *excess = describe_excess(plan, plan->change_count, limit);
    if (excess)
        question_warn(ctl, "%s %s", ctl->command, excess);
    /* A client never has a history, and its members normally do: that is no news on every run. */
    if (plan->on_client ? !plan->atomic : !unkept_has_history(ctl))
        question_warn(ctl, "%s: this %s keeps no history%s; only a member that does can undo this",
                      ctl->command, plan->on_client ? "client" : "node",
                      plan->on_client ? "" : " now");
}
