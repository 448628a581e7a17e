/* SPDX-License-Identifier: MIT */
#include "ctl/history/losses.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/escape.h"
#include "ctl/question.h"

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

/* Leaves `text` as it is if the history can keep all that the plan replaces. */
static void describe_unkept(const struct ctl *ctl, const struct deploy *plan, char text[TEXT_BYTES])
{
    uint64_t limit = read_limit(ctl), all_bytes = 0, first_bytes = 0;
    const char *first = NULL;
    size_t count = 0;
    for (const struct deploy_change *c = plan->changes; c < plan->changes + plan->change_count;
         c++) {
        struct stat st;
        if ((c->action != DEPLOY_UPDATE && c->action != DEPLOY_DELETE) ||
            fstatat(plan->mount_fd, c->key, &st, AT_SYMLINK_NOFOLLOW) < 0 || !S_ISREG(st.st_mode))
            continue;
        uint64_t bytes = (uint64_t)st.st_size;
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
                 "destroys the present content of /%s (%" PRIu64 " bytes)%s for good: it is too "
                 "large for the history",
                 history_shown(first), first_bytes, others);
    else if (all_bytes > min_of(QUEUE_BYTES, limit / 8 * 3))
        snprintf(text, TEXT_BYTES,
                 "replaces or deletes %" PRIu64 " bytes, more than the history is sure to keep",
                 all_bytes);
}

static size_t count_names(int mount_fd, const char *key)
{
    size_t count = 0;
    int fd = openat(mount_fd, key[0] ? key : ".", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    for (const struct dirent *entry; dir && (entry = readdir(dir));) {
        const char *name = entry->d_name;
        bool is_reserved = !key[0] && (!strcmp(name, ".raft") || !strcmp(name, ".status") ||
                                       !strcmp(name, ".leader") || deploy_is_of_sessions(name));
        count += !is_reserved && strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
    }
    if (dir)
        closedir(dir);
    else if (fd >= 0)
        close(fd);
    return count;
}

/* NULL if something stays, or comes in its place. */
static const char *describe_removal(const struct deploy *plan, const char *key)
{
    size_t deleted = 0, key_bytes = strlen(key);
    for (const struct deploy_change *c = plan->changes; c < plan->changes + plan->change_count;
         c++) {
        if (c->action == DEPLOY_CREATE || c->action == DEPLOY_UPDATE)
            return NULL;
        if (c->action == DEPLOY_DELETE && strcmp(c->key, key) == 0)
            return "deletes it, since it did not exist";
        if (c->action == DEPLOY_DELETE && strlen(c->key) > key_bytes)
            deleted += !strchr(c->key + key_bytes + 1, '/');
    }
    bool empties = deleted && deleted >= count_names(plan->mount_fd, key);
    return empties ? "deletes everything in it, since none of that existed" : NULL;
}

int losses_confirm(const struct history_path *h, const struct deploy *plan, uint64_t index)
{
    static char text[TEXT_BYTES];
    const struct ctl *ctl = h->ctl;
    if (ctl->yes || plan->change_count == 0)
        return CTL_DONE;
    text[0] = '\0';
    describe_unkept(ctl, plan, text);
    const char *removal = describe_removal(plan, h->path[0] ? h->path + 1 : "");
    if (!removal)
        return text[0] ? question_confirm(ctl, "undo %s", text) : CTL_DONE;
    bool is_number = ctl->to && !ctl->to[strspn(ctl->to, "0123456789 ")];
    return question_confirm(
        ctl, "undo %s %s at index %" PRIu64 "%s%s%s", history_shown(h->path), removal, index,
        is_number ? " (a duration needs a unit, as in 10m)" : "", text[0] ? ". This " : "", text);
}
