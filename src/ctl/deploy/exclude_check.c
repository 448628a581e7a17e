/* SPDX-License-Identifier: MIT */
#include "ctl/deploy/exclude_check.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/text.h"
#include "ctl/deploy/exclude.h"
#include "ctl/paths.h"

struct check {
    const struct ctl *ctl;
    const struct deploy *deploy;
    const char *source;
    char *root; /* normalized */
};

static bool exists_in(int dir, const char *top, const char *name)
{
    struct array path = {};
    text_append(&path, "%s/%s", *top ? top : ".", name);
    bool exists = faccessat(dir, path.data, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
    array_free(&path);
    return exists;
}

/* If app has a directory app, then app/sub means what it says. */
static bool is_name_inside(const struct check *c, const char *name)
{
    return *name && (exists_in(c->deploy->mount_fd, c->root, name) ||
                     (c->source && exists_in(AT_FDCWD, c->source, name)));
}

/* NULL: the pattern covers no change. */
static const char *find_change(const struct check *c, const char *pattern)
{
    for (size_t i = 0; i < c->deploy->change_count; i++) {
        const struct deploy_change *change = &c->deploy->changes[i];
        if (!paths_is_below(change->key, c->root))
            continue;
        const char *below = change->key + strlen(c->root) + (*c->root != '\0');
        if (exclude_covers((const char *[]){pattern, nullptr}, below, S_ISDIR(change->mode)))
            return change->key;
    }
    return nullptr;
}

/* Reads the pattern as a path that starts with `directory`, which is a name of SRC or DEST. */
static int check_as_path(const struct check *c, const char *pattern, const char *directory)
{
    char *top = deploy_normalize(directory), *path = deploy_normalize(pattern);
    bool is_path = *top ? !is_name_inside(c, top) : strncmp(pattern, "./", 2) == 0;
    struct array meant = {};
    const char *key = nullptr;
    if (is_path && paths_is_below(path, top)) {
        text_append(&meant, "%s%s%s", *top ? "" : "/", path + strlen(top),
                    pattern[strlen(pattern) - 1] == '/' ? "/" : "");
        key = find_change(c, meant.data);
    }
    if (key)
        ctl_fail(CTL_USAGE,
                 "%s: --exclude %s does not cover %s, since patterns start inside the directory; "
                 "did you mean --exclude %s? Nothing was changed",
                 c->ctl->command, pattern, paths_shown(key), paths_quoted(meant.data));
    array_free(&meant);
    memory_free(top);
    memory_free(path);
    return key ? CTL_USAGE : CTL_DONE;
}

int exclude_check(const struct ctl *ctl, const struct deploy *d, const char *source)
{
    if (!ctl->excludes)
        return CTL_DONE;
    const struct check c = {ctl, d, source, deploy_normalize(d->root)};
    char *mount = realpath(ctl->mount, nullptr);
    char *real_source = source ? realpath(source, nullptr) : nullptr;
    struct array in_mount = {};
    text_append(&in_mount, "%s/%s", mount ? mount : ctl->mount, c.root);
    const char *typed = ctl->args[source ? 1 : 0];
    const char *const names[] = {c.root, in_mount.data, typed, source, real_source, "."};
    int status = CTL_DONE;
    for (const char *const *pattern = ctl->excludes; *pattern; pattern++)
        for (size_t i = 0; i < sizeof(names) / sizeof(*names) && status == CTL_DONE; i++)
            status = names[i] ? check_as_path(&c, *pattern, names[i]) : CTL_DONE;
    array_free(&in_mount);
    free(mount);
    free(real_source);
    memory_free(c.root);
    return status;
}
