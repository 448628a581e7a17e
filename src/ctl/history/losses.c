/* SPDX-License-Identifier: MIT */
#include "ctl/history/losses.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "ctl/deploy/unkept.h"
#include "ctl/paths.h"
#include "ctl/question.h"
#include "formats/consul_files.h"
#include "formats/names.h"

static size_t count_names(int mount_fd, const char *key)
{
    size_t count = 0;
    int fd = openat(mount_fd, key[0] ? key : ".", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    for (const struct dirent *entry; dir && (entry = readdir(dir));) {
        const char *name = entry->d_name;
        bool is_reserved =
            !key[0] && (name_is_reserved(name, strlen(name)) || consul_is_session_path(name));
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

bool losses_remove_all(const struct history_path *h, const struct deploy *plan)
{
    return describe_removal(plan, h->path[0] ? h->path + 1 : "") != NULL;
}

int losses_confirm(const struct history_path *h, const struct deploy *plan, uint64_t index)
{
    const struct ctl *ctl = h->ctl;
    if (ctl->yes || plan->change_count == 0)
        return CTL_DONE;
    const char *text = unkept_find(ctl, plan, plan->change_count).text;
    const char *removal = describe_removal(plan, h->path[0] ? h->path + 1 : "");
    if (!removal)
        return text ? question_confirm(ctl, "undo %s", text) : CTL_DONE;
    bool is_number = ctl->to && !ctl->to[strspn(ctl->to, "0123456789 ")];
    return question_confirm(ctl, "undo %s %s at index %" PRIu64 "%s%s%s", paths_shown(h->path),
                            removal, index,
                            is_number ? " (a duration needs a unit, as in 10m)" : "",
                            text ? ". This " : "", text ? text : "");
}
